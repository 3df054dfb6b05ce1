//! Requests to the admin ports of other members. Connections are kept for a while, because a backup makes thousands of requests, and a
//! TLS handshake costs more than most of them.

use super::Admin;
use crate::api::parameters::{STRICT_PATH, unreleased};
use crate::host::stream::AsyncStream;
use crate::shared::member_states::others;
use axum::body::{Body, to_bytes};
use axum::http::{Method, Request, StatusCode, header};
use bytes::Bytes;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use kvorum_core::base::MemberId;
use kvorum_core::ring::View;
use serde::de::DeserializeOwned;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A member that does not answer within this is left out.
const ANSWER_MAX: Duration = Duration::from_millis(500);
/// No answer of a member is longer.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// A connection is closed after one or two such times without a request.
const IDLE_MAX: Duration = Duration::from_secs(2);
/// Most connections that are kept, to all members together.
const IDLE_COUNT_MAX: usize = 32;

struct Idle {
    address: String,
    since: Instant,
    sender: SendRequest<Body>,
}

/// The connections without a request, oldest first. Clones share them.
#[derive(Clone, Default)]
pub struct Pool(Arc<Mutex<Vec<Idle>>>);

impl Pool {
    fn idle(&self) -> MutexGuard<'_, Vec<Idle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
    fn take(&self, address: &str) -> Option<SendRequest<Body>> {
        let mut idle = self.idle();
        let index = idle.iter().rposition(|idle| idle.address == address)?;
        Some(idle.remove(index).sender)
    }
    fn keep(&self, address: &str, sender: SendRequest<Body>) {
        let mut idle = self.idle();
        if idle.len() == IDLE_COUNT_MAX {
            idle.remove(0);
        }
        idle.push(Idle { address: address.into(), since: Instant::now(), sender });
    }
    /// Closes idle connections, until the admin thread ends.
    pub async fn prune(self) {
        loop {
            tokio::time::sleep(IDLE_MAX).await;
            self.idle().retain(|idle| idle.since.elapsed() < IDLE_MAX);
        }
    }
}

/// The body of an answer, or why there is none.
pub type Answer = Result<Bytes, String>;

impl Admin {
    /// This node's answer and those of the other members to `path?local=1`, and the names of the members that gave none.
    pub async fn gather<T: DeserializeOwned>(&self, path: &str, own: T) -> (Vec<T>, Vec<String>) {
        let (answers, silent) = self.gather_named(path, own).await;
        (answers.into_iter().map(|(_, answer)| answer).collect(), silent)
    }

    /// The same with the name of the member before each answer. `path` may have a query.
    pub async fn gather_named<T: DeserializeOwned>(
        &self,
        path: &str,
        own: T,
    ) -> (Vec<(String, T)>, Vec<String>) {
        let (mut answers, mut silent) = (vec![(self.shared.settings.name.clone(), own)], Vec::new());
        let Some(view) = self.shared.view() else { return (answers, silent) };
        let path = format!("{path}{}local=1", if path.contains('?') { '&' } else { '?' });
        for (id, answer) in self.call_members(&view, Method::GET, &path).await {
            let Some(name) = view.topology.member(id).map(|member| member.name.clone()) else { continue };
            match answer.ok().and_then(|body| serde_json::from_slice(&body).ok()) {
                Some(answer) => answers.push((name, answer)),
                None => silent.push(name),
            }
        }
        (answers, silent)
    }

    /// Asks all other members the same; those that do not answer in time are left out.
    pub async fn ask_members(&self, view: &View, path: &str) -> Vec<(MemberId, Bytes)> {
        let answers = self.call_members(view, Method::GET, path).await;
        answers.into_iter().filter_map(|(id, answer)| Some((id, answer.ok()?))).collect()
    }
    /// Sends all other members the same request, which must do no harm if it comes twice.
    pub async fn call_members(&self, view: &View, method: Method, path: &str) -> Vec<(MemberId, Answer)> {
        let asked: Vec<_> = others(view)
            .map(|member| {
                let (admin, id, method, path) = (self.clone(), member.id, method.clone(), path.to_owned());
                let address = self.shared.addresses.admin_address(member);
                tokio::spawn(async move {
                    let answer = tokio::time::timeout(ANSWER_MAX, admin.call(&address, method, &path)).await;
                    (id, answer.unwrap_or_else(|_| Err("it does not answer in time".into())))
                })
            })
            .collect();
        let mut answers = Vec::new();
        for answer in asked {
            answers.extend(answer.await.ok());
        }
        answers
    }
    /// Where the admin port of a member is.
    pub fn address_of(&self, name: &str) -> Option<String> {
        let view = self.shared.view()?;
        view.topology.member_named(name).map(|member| self.shared.addresses.admin_address(member))
    }
    /// Asks the member of that name.
    pub async fn ask_named(&self, name: &str, path: &str) -> Answer {
        let me = &self.shared.settings.name;
        let address = self.address_of(name).ok_or_else(|| format!("{me} knows no such member"))?;
        let answer = self.call(&address, Method::GET, path).await;
        answer.map_err(|why| format!("its admin port {address} cannot be used by {me}: {why}"))
    }
    async fn call(&self, address: &str, method: Method, path: &str) -> Answer {
        if let Some(name) = unreleased(method.as_str(), path) {
            let strict = self.send(address, Method::GET, STRICT_PATH).await;
            strict.map_err(|why| format!("it may be too old for the parameter `{name}` ({why})"))?;
        }
        self.send(address, method, path).await
    }
    async fn send(&self, address: &str, method: Method, path: &str) -> Answer {
        // The other side may have closed a connection that was kept.
        if let Some(sender) = self.pool.take(address)
            && let Ok(answer) = self.exchange(address, sender, method.clone(), path).await
        {
            return answer;
        }
        let tls = self.shared.settings.certificates.to_node().map_err(|error| cause_of(&error))?;
        let stream = AsyncStream::connect(address, tls).await.map_err(|error| cause_of(&error))?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(|error| cause_of(&error))?;
        tokio::spawn(connection);
        self.exchange(address, sender, method, path).await?
    }
    /// The outer error is one of the connection.
    async fn exchange(
        &self,
        address: &str,
        mut sender: SendRequest<Body>,
        method: Method,
        path: &str,
    ) -> Result<Answer, String> {
        let mut request = Request::builder().method(method).uri(path).header(header::HOST, address);
        if let Some(login) = self.shared.settings.access.header() {
            request = request.header(header::AUTHORIZATION, login);
        }
        let request = request.body(Body::empty()).map_err(|error| cause_of(&error))?;
        sender.ready().await.map_err(|error| cause_of(&error))?;
        let response = sender.send_request(request).await.map_err(|error| cause_of(&error))?;
        let status = response.status();
        let body = to_bytes(Body::new(response.into_body()), ANSWER_BYTES_MAX).await;
        let body = body.map_err(|error| cause_of(&error))?;
        self.pool.keep(address, sender);
        Ok(match status {
            StatusCode::OK => Ok(body),
            StatusCode::UNAUTHORIZED => Err(
                "it refuses this node's password: give all nodes the same KVORUM_PASSWORD or --password-file"
                    .into(),
            ),
            _ => Err(format!(
                "it answers {status}: {}",
                body[..body.len().min(200)].trim_ascii().escape_ascii()
            )),
        })
    }
}

/// The innermost cause. The errors around it only name the step that has failed.
fn cause_of(error: &(dyn std::error::Error + 'static)) -> String {
    error.source().map_or_else(|| error.to_string(), cause_of)
}
