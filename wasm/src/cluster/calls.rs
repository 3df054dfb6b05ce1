//! The Redis commands of a [`Cluster`]. Replies cross as RESP, and the package decodes them.

use super::Cluster;
use crate::Fault;
use crate::answer::object;
use js_sys::{Array, Uint8Array};
use kvorum_core::base::Micros;
use kvorum_core::sim::{Action, CallEnd, ConnectionNumber, NodeIndex, commands};
use wasm_bindgen::JsValue;
use wasm_bindgen::prelude::wasm_bindgen;

/// So long after the last line of the script, no element can still be on its way to a command that waits.
const QUIET_AFTER: Micros = Micros::from_secs(10);

#[wasm_bindgen]
impl Cluster {
    /// The package's `CommandInfo` of each command.
    pub fn commands(&self) -> Array {
        commands().map(|(name, arity)| object(&[("name", name.into()), ("arity", arity.into())])).collect()
    }
    /// The number of a new connection.
    pub fn connect(&mut self) -> u32 {
        self.world.connect().0
    }
    /// Closes a connection.
    pub fn disconnect(&mut self, connection: u32) -> Result<(), Fault> {
        self.act(Action::Disconnect(ConnectionNumber(connection)))
    }
    /// Sends a command. Returns the number of the call.
    pub fn call(&mut self, node: u8, connection: u32, words: &Array) -> Result<u32, Fault> {
        self.forget_end();
        let words = words.iter().map(|word| Uint8Array::from(word).to_vec().into()).collect();
        Ok(self.world.submit_call(NodeIndex(node), ConnectionNumber(connection), words)?.0)
    }
    /// Goes on until a call has ended, for at most so many events. Returns false if none can end by itself.
    #[wasm_bindgen(js_name = goOnToAnswer)]
    pub fn go_on_to_answer(&mut self, events_max: u32) -> bool {
        let quiet_at = self.world.script().end() + QUIET_AFTER;
        for _ in 0..events_max {
            if self.world.has_ended_call() {
                break;
            }
            if (self.world.now() > quiet_at && self.world.calls_wait_for_ever()) || !self.step(f64::INFINITY)
            {
                return false;
            }
        }
        true
    }
    /// The next call that has ended, with its `number`, and a `reply` or else the `code` and `message` of an error; null if none has.
    #[wasm_bindgen(js_name = takeEndedCall)]
    pub fn take_ended_call(&mut self) -> JsValue {
        let Some((call, end)) = self.world.take_ended_call() else { return JsValue::NULL };
        let number = ("number", call.0.into());
        let (code, message) = match end {
            CallEnd::Answered(reply) => {
                return object(&[number, ("reply", Uint8Array::from(&reply[..]).into())]);
            }
            CallEnd::NotDone(why) => ("NOT_DONE", format!("not done: {why}")),
            CallEnd::InDoubt(why) => ("IN_DOUBT", format!("outcome unknown: {why}")),
        };
        object(&[number, ("code", code.into()), ("message", message.into())])
    }
}
