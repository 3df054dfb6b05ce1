//! `/loss`: which partitions may have lost acknowledged writes, and an operator's acceptance of that. `kvorum node
//! accept-loss` repeats the request until it is decided.

use super::{Admin, problem};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use kvorum_core::control::{Input, Loss};

/// `GET /loss`: what is at stake. Nothing changes.
pub async fn plan(State(admin): State<Admin>) -> Response {
    answer(&admin, false)
}

/// `POST /loss`: asks the cluster to accept it. The answer is that of `GET`.
pub async fn accept(State(admin): State<Admin>) -> Response {
    answer(&admin, true)
}

fn answer(admin: &Admin, accepts: bool) -> Response {
    let Some(view) = admin.shared.view() else {
        let message = "this node is not a member of a cluster yet".into();
        return problem(StatusCode::SERVICE_UNAVAILABLE, "TRYAGAIN", message);
    };
    let loss = Loss::of(&view);
    if accepts && loss.is_open {
        admin.shared.tell_control(Input::AcceptLoss);
    }
    Json(loss).into_response()
}
