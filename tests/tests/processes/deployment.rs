//! The files in `deploy` and the workflow, as far as they can be checked without Kubernetes, Grafana or GitHub.

use crate::backup::done;
use crate::stock_clients::{root, run};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::http;
use kvorum_tests::node::{PATIENCE, kvorum};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;

fn read(file: &str) -> String {
    std::fs::read_to_string(root().join(file)).unwrap()
}

fn words_of(text: &str) -> BTreeSet<&str> {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').collect()
}

/// The folder that has the program: where `tests/tools/need.sh` puts it, or on the PATH.
fn folder_of(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders =
        [root().join(format!(".tools/{program}/bin"))].into_iter().chain(std::env::split_paths(&path));
    let found = folders.find(|folder| folder.join(program).exists());
    if found.is_none() {
        say(format!("SKIPPED: `tests/tools/need.sh {program}` has not got it"));
    }
    found
}

#[test]
fn the_chart_renders_the_manifest_and_sets_only_variables_that_exist() {
    let Some(folder) = folder_of("helm") else { return };
    let path = format!("PATH={}:{}", folder.display(), std::env::var("PATH").unwrap());
    assert_eq!(
        run("env", &[&path, "deploy/render.sh"]),
        read("deploy/kubernetes.yaml"),
        "run `make kubernetes`"
    );
    let all = "bootstrap=true,mode=redis,replicas=5,zones.enabled=true,podMonitor.enabled=true,backup.enabled=true,backup.upload.image=uploader,\
               tls.certManager.enabled=true,tls.certManager.issuerRef.name=issuer";
    run(folder.join("helm"), &["lint", "--strict", "deploy/helm"]);
    run(folder.join("helm"), &["lint", "--strict", "deploy/helm", "--set", all]);
    let rendered =
        run(folder.join("helm"), &["template", "shop", "deploy/helm", "--namespace", "data", "--set", all]);
    for text in [
        "kind: Certificate",
        "kind: PodMonitor",
        "kind: CronJob",
        "KVORUM_MODE, value: \"redis\"",
        "kind: PodDisruptionBudget",
        "shop-0.toml: bootstrap = true",
        "shop-4.toml: join = \"shop-0.shop-nodes:7381\"",
        "- peers.shop-nodes.data.svc",
        "KVORUM_PEER_NAME, value: peers.shop-nodes.data.svc",
        "value: /tls/tls.crt",
        "topologyKey: topology.kubernetes.io/zone",
    ] {
        assert!(rendered.contains(text), "{text}: {rendered}");
    }
    let help = done(&["server", "--help"]) + &done(&["backup", "--help"]);
    for variable in words_of(&rendered).into_iter().filter_map(|word| word.strip_prefix("KVORUM_")) {
        assert!(help.contains(&format!("--{} <", variable.to_lowercase().replace('_', "-"))), "{variable}");
    }
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("deploy/helm/Chart.yaml").contains(&format!("version: {version}\nappVersion: {version}\n")));
}

#[test]
fn the_workflow_passes_actionlint() {
    if let Some(folder) = folder_of("actionlint") {
        // It finds all workflows by itself.
        run(folder.join("actionlint"), &[]);
    }
}

#[test]
fn a_node_has_every_metric_of_the_dashboard_and_the_alerts() {
    let cluster = Cluster::start(1, &["--partitions", "64"]);
    let metrics = http::get(cluster[0].admin, "/metrics").unwrap().text();
    let served: BTreeSet<&str> = metrics.lines().filter_map(|line| line.split([' ', '{']).next()).collect();
    let (dashboard, alerts) = (read("deploy/dashboard.json"), read("deploy/alerts.yaml"));
    for text in [&dashboard, &alerts] {
        let used: Vec<_> = words_of(text)
            .into_iter()
            .filter(|word| word.starts_with("kvorum_") || word.starts_with("process_"))
            .collect();
        assert!(used.len() > 10, "{used:?}");
        assert_eq!(used.into_iter().filter(|name| !served.contains(name)).collect::<Vec<_>>(), [""; 0]);
    }
    // As recording rules, so that Prometheus parses the queries.
    let dashboard: Value = serde_json::from_str(&dashboard.replace("$__rate_interval", "1m")).unwrap();
    let targets =
        dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules: Value = (0..)
        .zip(targets)
        .map(|(index, target)| json!({ "record": format!("panel{index}"), "expr": target["expr"] }))
        .collect();
    let file = cluster.root().join("panels.json");
    std::fs::write(&file, json!({ "groups": [{ "name": "panels", "rules": rules }] }).to_string()).unwrap();
    run(root().join(".tools/promtool"), &["check", "rules", file.to_str().unwrap()]);
}

#[test]
fn nodes_put_themselves_into_their_zones_and_a_wrong_password_is_named() {
    let mut cluster = Cluster::empty();
    for (index, zone) in ["a", "a", "b", "c"].into_iter().enumerate() {
        cluster.add(&["--partitions", "64", "--zone", zone]);
        if index == 0 { cluster[0].spawn(&["--bootstrap"]) } else { cluster.spawn(index) }
    }
    cluster.wait_whole();
    let url = cluster[0].url();
    until_true(PATIENCE, "each partition has an owner in each zone", || {
        let status: Value = serde_json::from_str(&done(&["status", "--json", "--admin", &url])).unwrap();
        let zone_of = |name: &Value| {
            status["nodes"].as_array().unwrap().iter().find(|node| node["name"] == *name).unwrap()["zone"]
                .as_str()
        };
        status["partitions"].as_array().unwrap().iter().all(|partition| {
            partition["owners"].as_array().unwrap().iter().filter_map(zone_of).collect::<BTreeSet<_>>()
                == ["a", "b", "c"].into()
        })
    });

    let password = cluster.root().join("password");
    std::fs::write(&password, "other").unwrap();
    cluster[3].kill();
    cluster[3].flags.extend(["--password-file".into(), password.display().to_string()]);
    cluster.spawn(3);
    until_true(PATIENCE, "the status names the cause", || {
        String::from_utf8_lossy(&kvorum(&["status", "--admin", &url]).stdout)
            .contains("it refuses this node's password")
    });
}
