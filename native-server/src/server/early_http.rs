//! The thread that answers the admin port while the node starts: `/livez` succeeds and `/readyz` does not. Redis clients are
//! answered by the data threads from the beginning.

use crate::admin::answer_early;
use crate::host::stream::Stream;
use crate::reactor::Shared;
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// How long answers may take to end once the node serves.
const END_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers on a copy of `listener` until [`Shared::loading`] is `None`. The receiver then gets the connections that still wait.
pub fn start(shared: &Shared, listener: &TcpListener) -> std::io::Result<Receiver<Vec<Stream>>> {
    let answer =
        answer_early(listener.try_clone()?, shared.settings.certificates.clone(), shared.loading.subscribe());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (sender, receiver) = channel();
    let serve = async move {
        let Ok((waiting, answers)) = answer.await else { return };
        let _ = sender.send(waiting);
        let _ = tokio::time::timeout(END_TIMEOUT, answers).await;
    };
    std::thread::Builder::new().name("early-http".into()).spawn(move || runtime.block_on(serve))?;
    Ok(receiver)
}
