//! What the data thread is to do about a command.

use super::admin_call::AdminCall;
use super::local;
use kvorum_core::command::{Answer, Route, Task, Written};
use kvorum_core::data::Op;

/// What is to be done about a command.
#[derive(Debug)]
pub enum Plan {
    /// It is answered already.
    Answered,
    /// It is answered already with pushes, which `CLIENT REPLY` does not turn off.
    Pushed,
    /// It is answered; close when the answer is written.
    AnsweredAndClose,
    /// No client means this: drop the connection at once, with all that it sent behind.
    HangUp,
    /// Ask the shard of the key and encode its reply.
    Ask {
        /// What to ask.
        op: Op,
        /// How to encode the reply.
        answer: Answer,
    },
    /// Run this.
    Run(Box<Task>),
    /// Wait for the admin thread to do this.
    Wait(Box<AdminCall>),
}

impl Plan {
    /// What the planning has appended to the output.
    #[inline]
    pub fn written(&self) -> Written {
        match self {
            Plan::Answered | Plan::AnsweredAndClose => Written::Answer,
            Plan::Pushed => Written::Push,
            _ => Written::Nothing,
        }
    }
}

impl From<Route> for Plan {
    #[inline]
    fn from(route: Route) -> Plan {
        match route {
            Route::Ask { op, answer } => Plan::Ask { op, answer },
            Route::Run(task) => Plan::Run(task),
        }
    }
}

impl From<local::Next> for Plan {
    fn from(next: local::Next) -> Plan {
        match next {
            local::Next::GoOn => Plan::Answered,
            local::Next::Close => Plan::AnsweredAndClose,
        }
    }
}
