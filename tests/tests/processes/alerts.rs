//! Evaluates `deploy/alerts.yaml` with Prometheus' `promtool`, on the `/metrics` of a real node.
//!
//! A scrape is repeated for an hour of simulated time. A failure is a real one, or other values for series that the node
//! really has. So the test fails if a metric or a label that a rule needs is renamed.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::programs::{root, run};
use kvorum_tests::wait::until;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Longer than any `for` of a rule.
const MINUTES: u32 = 70;

/// An alert, the beginning of the series that make it fire, and their first value with its growth each minute.
const FAILURES: &[(&str, &str, &str)] = &[
    ("KvorumScrapeFails", "up", "0+0"),
    ("KvorumNotReady", "kvorum_ready", "0+0"),
    ("KvorumDiskFillsUp", "kvorum_disk_free_bytes", "1000+0"),
    ("KvorumDiskFillsUp", "kvorum_disk_free_bytes", "1000000000000-10000000000"),
    ("KvorumRequestsFail", "kvorum_replies_refused_total{code=\"CLUSTERDOWN\"", "0+60"),
    ("KvorumRequestsFail", "kvorum_replies_refused_total{code=\"NOQUORUM\"", "0+60"),
    ("KvorumRequestsFail", "kvorum_replies_refused_total{code=\"INDOUBT\"", "0+60"),
    ("KvorumRequestsFail", "kvorum_replies_refused_total{code=\"TRYAGAIN\"", "0+60"),
    ("KvorumHistoryConflict", "kvorum_dot_collisions_total", "1+0"),
    ("KvorumHistoryConflict", "kvorum_amnesia_total", "1+0"),
    ("KvorumSlowDisk", "kvorum_wal_fsync_duration_seconds_bucket{le=\"+Inf\"", "0+60"),
    ("KvorumHintsPileUp", "kvorum_hint_bytes", "3000000000+0"),
    ("KvorumMoveStalled", "kvorum_ring_moving_partitions", "5+0"),
    ("KvorumFewFileDescriptors", "process_max_fds", "10+0"),
    ("KvorumBackupOld", "kvorum_backup_age_seconds", "93000+60"),
    ("KvorumBackupOld", "kvorum_uptime_seconds", "93000+60"),
    ("KvorumLogLinesLost", "kvorum_log_lines_lost_total", "0+1"),
    ("KvorumLoginsRefused", "kvorum_logins_refused_total{port=\"client\"", "0+60"),
];

/// The alert for each code and severity that the list of problems can have.
const PROBLEMS: &[(&str, &str, &str)] = &[
    ("no-member", "critical", "KvorumProblem"),
    ("no-quorum", "critical", "KvorumNoQuorum"),
    ("majority-lost", "critical", "KvorumNoQuorum"),
    ("loss-not-accepted", "critical", "KvorumCriticalProblem"),
    ("folder-put-back", "warning", "KvorumProblem"),
    ("member-down", "warning", "KvorumMemberDown"),
    ("disk-low", "warning", "KvorumProblem"),
    ("disk-full", "critical", "KvorumDiskRefusesWrites"),
    ("disk-failed", "critical", "KvorumDiskRefusesWrites"),
    ("behind-topology", "critical", "KvorumCriticalProblem"),
    ("clock", "critical", "KvorumCriticalProblem"),
    ("clock", "warning", "KvorumClocksDiffer"),
    ("certificate", "critical", "KvorumCriticalProblem"),
    ("certificate", "warning", "KvorumCertificateExpires"),
    ("removal-held-up", "warning", "KvorumDeadDataStays"),
    ("unreachable", "critical", "KvorumCriticalProblem"),
    ("unreachable", "warning", "KvorumProblem"),
    ("second-cluster", "critical", "KvorumCriticalProblem"),
    ("folder-put-back", "critical", "KvorumCriticalProblem"),
    ("older-member", "critical", "KvorumCriticalProblem"),
    ("reload-failed", "warning", "KvorumProblem"),
    ("catching-up", "warning", "KvorumCatchUpStalled"),
    ("no-room-to-catch-up", "critical", "KvorumCriticalProblem"),
    ("mode-ignored", "warning", "KvorumProblem"),
    ("cluster-port-unusable", "warning", "KvorumProblem"),
    ("partitions-outgrown", "warning", "KvorumProblem"),
    ("sharding-stopped", "warning", "KvorumProblem"),
    ("zone-crowded", "warning", "KvorumProblem"),
    ("move-lacks-room", "warning", "KvorumProblem"),
    ("no-spare-room", "warning", "KvorumProblem"),
    ("no-room-for-value", "warning", "KvorumProblem"),
    ("key-too-large", "warning", "KvorumProblem"),
    ("too-few-members", "warning", "KvorumProblem"),
    ("copies-missing", "warning", "KvorumProblem"),
];

/// The first scrape that contains all these texts, with the series `up` that Prometheus adds.
fn scrape(node: &Node, texts: &[&str]) -> String {
    let (metrics, _) = until(PATIENCE, &format!("the metrics show {texts:?}"), || {
        let metrics = http::get(node.admin, "/metrics").unwrap().text();
        if texts.iter().all(|text| metrics.contains(text)) { Ok(metrics) } else { Err(metrics) }
    });
    metrics + "up 1\n"
}

/// A test for `promtool`: exactly `alerts` fire on this scrape, after the `change` of some series.
fn case(scrape: &str, change: Option<(&str, &str)>, alerts: &[&str]) -> Value {
    let series = scrape.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let values = match change {
            Some((beginning, values)) if series.starts_with(beginning) => format!("{values}x{MINUTES}"),
            _ => format!("{value}+0x{MINUTES}"),
        };
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        json!({ "series": format!("{name}{{job=\"kvorum\",instance=\"n1\",{labels}"), "values": values })
    });
    let firing =
        alerts.iter().map(|alert| json!({ "labels": format!("{{alertname=\"{alert}\"}}"), "value": 1 }));
    json!({
        "interval": "1m",
        "input_series": series.collect::<Value>(),
        "promql_expr_test": [{
            "expr": "group by (alertname) (ALERTS{alertstate=\"firing\"})",
            "eval_time": format!("{MINUTES}m"),
            "exp_samples": firing.collect::<Value>(),
        }],
    })
}

/// A test for `promtool`: exactly the clusters `down` are reported. Each node has its cluster, and values of `up` and `kvorum_ready`.
fn outage(nodes: &[(&str, [&str; 2])], down: &[&str]) -> Value {
    let label =
        |cluster: &str| if cluster.is_empty() { String::new() } else { format!("cluster='{cluster}'") };
    let mut series = Vec::new();
    for (index, (cluster, values)) in nodes.iter().enumerate() {
        for (name, values) in ["up", "kvorum_ready"].iter().zip(values) {
            let name = format!("{name}{{job='kvorum',instance='{index}',{}}}", label(cluster));
            series.push(json!({ "series": name, "values": values }));
        }
    }
    let firing =
        down.iter().map(|cluster| json!({ "labels": format!("{{{}}}", label(cluster)), "value": 1 }));
    json!({
        "interval": "1m",
        "input_series": series,
        "promql_expr_test": [{
            "expr": "count by (cluster) (ALERTS{alertstate='firing',severity='critical'})",
            "eval_time": format!("{MINUTES}m"),
            "exp_samples": firing.collect::<Value>(),
        }],
    })
}

#[test]
fn each_alert_fires_for_its_failure_and_none_for_a_healthy_node() {
    let mut cluster = Cluster::start(3, &["--partitions", "64", "--disk-max", "256M"]);
    let healthy = scrape(&cluster[0], &["kvorum_clock_ahead_seconds{", "{state=\"up\"} 3"]);
    cluster[2].kill();
    let one_down =
        scrape(&cluster[0], &["{state=\"down\"} 1", "{code=\"member-down\",severity=\"warning\"} 1"]);
    cluster[1].kill();
    let two_down =
        scrape(&cluster[0], &["{code=\"no-quorum\",severity=\"critical\"} 1", "{state=\"down\"} 1"]);

    let mut cases = vec![
        case(&healthy, None, &[]),
        case(&one_down, None, &["KvorumMemberDown"]),
        case(&two_down, None, &["KvorumNoQuorum", "KvorumMemberDown"]),
    ];
    let mut tested = BTreeSet::new();
    for (code, severity, alert) in PROBLEMS {
        let series = format!("kvorum_problems{{code=\"{code}\",severity=\"{severity}\"");
        cases.push(case(&healthy, Some((&series, "1+0")), &[alert]));
        tested.insert(*alert);
    }
    let manual = std::fs::read_to_string(root().join("docs/operate/monitor.md")).unwrap();
    for line in healthy.lines().filter_map(|line| line.strip_prefix("kvorum_problems{code=\"")) {
        let code = line.split('"').next().unwrap();
        assert!(PROBLEMS.iter().any(|known| known.0 == code), "{code} has no alert");
        assert!(manual.contains(&format!("| `{code}` |")), "{code} is not in the table of problems");
    }
    for (alert, series, values) in FAILURES {
        // The node is the only one that is scraped.
        let alerts = if *series == "kvorum_ready" { vec![*alert, "KvorumClusterDown"] } else { vec![*alert] };
        cases.push(case(&healthy, Some((series, values)), &alerts));
        tested.extend(alerts);
    }
    let (ready, silent, gone) = (["1x70"; 2], ["1x10 0x60", "1x10 stale"], ["1x10 stale"; 2]);
    cases.extend([
        outage(&[("a", ready), ("a", gone), ("a", silent)], &[]),
        outage(&[("a", ready), ("b", gone), ("c", silent), ("", gone)], &["b", "c", ""]),
        outage(&[("a", gone), ("a", gone)], &["a"]),
        outage(&[], &[""]),
    ]);
    // A move that makes progress and mistakes of clients are no reason for an alert.
    cases.push(case(&healthy, Some(("kvorum_ring_moving_partitions", "500-1")), &[]));
    let copying =
        healthy.replace("kvorum_ring_moving_partitions 0", "kvorum_ring_moving_partitions 5").replace(
            "{code=\"catching-up\",severity=\"warning\"} 0",
            "{code=\"catching-up\",severity=\"warning\"} 1",
        );
    cases.push(case(&copying, None, &["KvorumMoveStalled", "KvorumCatchUpStalled"]));
    cases.push(case(&copying, Some(("kvorum_catch_up_done_bytes", "0+1000000")), &[]));
    cases.push(case(&healthy, Some(("kvorum_replies_refused_total{code=\"ERR\"", "0+60")), &[]));

    let rules = root().join("deploy/alerts.yaml");
    let text = std::fs::read_to_string(&rules).unwrap();
    assert_eq!(tested, text.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect());
    let file = cluster.root().join("alerts.json");
    let tests = json!({ "rule_files": [rules], "evaluation_interval": "5m", "tests": cases });
    std::fs::write(&file, tests.to_string()).unwrap();
    let promtool = root().join(".tools/promtool");
    assert!(promtool.exists(), "run `tests/tools/need.sh promtool` first");
    run(promtool, &["test", "rules", file.to_str().unwrap()]);
}
