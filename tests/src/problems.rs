//! Waits until a node reports something: a problem, a member that is down, a line in its log.

use crate::cluster::Status;
use crate::http;
use crate::node::{Node, PATIENCE, kvorum};
use crate::wait::{until, until_true};
use serde_json::Value;

/// Waits until all three places show a problem of that code whose next step contains `way_out`.
pub fn wait_problem(node: &Node, code: &str, way_out: &str) {
    until(PATIENCE, &format!("{} lists {code} with `{way_out}`", node.name), || {
        let problems = &status(node)["problems"];
        let text = |problem: &Value, field: &str| problem[field].as_str().unwrap().to_owned();
        let is_it =
            |problem: &&Value| problem["code"] == code && text(problem, "next_step").contains(way_out);
        let problem = problems.as_array().unwrap().iter().find(is_it).ok_or_else(|| problems.to_string())?;
        let severity = text(problem, "severity");
        let printed = String::from_utf8(kvorum(&["status", "--admin", &node.url()]).stdout).unwrap();
        let count = node.metric(&format!("kvorum_problems{{code=\"{code}\",severity=\"{severity}\"}}"));
        let is_printed = printed.contains(&format!("{severity} {code}: ")) && printed.contains(way_out);
        if is_printed && count > 0.0 { Ok(()) } else { Err(format!("{count} in the metrics\n{printed}")) }
    });
}

/// Waits until neither the status nor the metrics show a problem.
pub fn wait_no_problems(node: &Node) {
    until(PATIENCE, &format!("{} lists no problems", node.name), || {
        let problems = &status(node)["problems"];
        let is_empty = problems.as_array().unwrap().is_empty() && node.metric("kvorum_problems") == 0.0;
        if is_empty { Ok(()) } else { Err(problems.to_string()) }
    });
}

/// The node's `/status`, as JSON.
pub fn status(node: &Node) -> Value {
    get(node, "/status")
}

/// The answer of a route of its admin port, as JSON.
pub fn get(node: &Node, path: &str) -> Value {
    serde_json::from_slice(&http::get(node.admin, path).unwrap().body).unwrap()
}

/// Waits until `asked` sees the member of that name as down.
pub fn wait_down(asked: &Node, name: &str) {
    until_true(PATIENCE, "it is down", || {
        Status::of(&asked.url()).is_ok_and(|status| status.state_of(name) == "down")
    });
}

/// Waits until the node's log contains these words.
pub fn wait_logged(node: &Node, words: &str) {
    let what = format!("{} logs `{words}`", node.name);
    until(PATIENCE, &what, || if node.log().contains(words) { Ok(()) } else { Err(node.log()) });
}
