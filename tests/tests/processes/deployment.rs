//! The files in `deploy` and the workflow, as far as they can be checked without a kubelet, Grafana or GitHub.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::done;
use kvorum_tests::node::{PATIENCE, binary, complaint, kvorum};
use kvorum_tests::programs::{root, run};
use kvorum_tests::wait::until_true;
use kvorum_tests::{http, say};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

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
        say(format!("SKIPPED: `tests/tools/need.sh` has not got {program}"));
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
               tls.certManager.enabled=true,tls.certManager.issuerRef.name=issuer,plain.enabled=true,userId=auto,\
               priorityClassName=high,podAnnotations.pod=1,service.annotations.service=2,commonLabels.all=3,\
               affinity.nodeAffinity.some=rule,podSecurityContext.fsGroup=7";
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
        "shop-0.toml: bootstrap-with = [\"shop-1.shop-nodes:7381\",",
        ",\"shop-4.shop-nodes:7381\"]",
        "selector: { app.kubernetes.io/name: shop }",
        "KVORUM_LISTEN_PLAIN",
        "priorityClassName: \"high\"",
        "affinity: {\"nodeAffinity\"",
        "fsGroup: 7",
        "pod: \"1\"",
        "service: \"2\"",
        "all: \"3\"",
        "shop-4.toml: join = \"shop-0.shop-nodes:7381\"",
        "- peers.shop-nodes.data.svc",
        "KVORUM_PEER_NAME, value: peers.shop-nodes.data.svc",
        "value: /tls/tls.crt",
        "topologyKey: topology.kubernetes.io/zone",
    ] {
        assert!(rendered.contains(text), "{text}: {rendered}");
    }
    assert!(!rendered.contains("runAsUser"));
    let help = done(&["server", "--help"]) + &done(&["backup", "--help"]);
    for variable in words_of(&rendered).into_iter().filter_map(|word| word.strip_prefix("KVORUM_")) {
        assert!(help.contains(&format!("--{} <", variable.to_lowercase().replace('_', "-"))), "{variable}");
    }
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("deploy/helm/Chart.yaml").contains(&format!("version: {version}\nappVersion: {version}\n")));
}

#[test]
fn each_dependency_has_names_and_a_check_of_its_own() {
    let Some(folder) = folder_of("helm") else { return };
    let parent = tempfile::tempdir().unwrap();
    let chart = parent.path().to_str().unwrap();
    let text = "{apiVersion: v2, name: shop, version: 1.0.0, \
                dependencies: [{name: kvorum, version: '*'}, {name: kvorum, version: '*', alias: my_Cache}]}";
    std::fs::write(parent.path().join("Chart.yaml"), text).unwrap();
    std::fs::create_dir(parent.path().join("charts")).unwrap();
    run("cp", &["-R", "deploy/helm", &format!("{chart}/charts/kvorum")]);
    let names = |release: &str, values: &str| -> BTreeSet<String> {
        let rendered =
            run(folder.join("helm"), &["template", release, chart, "--is-upgrade", "--set", values]);
        assert!(!rendered.contains("app.kubernetes.io/name: shop }"), "{rendered}");
        rendered.lines().filter_map(|line| line.strip_prefix("  name: ")).map(String::from).collect()
    };
    assert_eq!(
        Vec::from_iter(names("shop", "my_Cache.skipUpgradeCheck=true")),
        ["shop-kvorum", "shop-kvorum-check", "shop-kvorum-nodes", "shop-my-cache", "shop-my-cache-nodes"]
    );
    let chosen = names("shop", "kvorum.nameOverride=db,my_Cache.fullnameOverride=fast");
    assert!(chosen.contains("shop-db") && chosen.contains("fast"), "{chosen:?}");
    let long = names(&"x".repeat(53), "kvorum.replicas=1");
    assert!(long.len() == 6 && long.iter().all(|name| name.len() <= 52), "{long:?}");
}

#[test]
fn the_chart_opens_the_ports_for_cluster_clients_only_in_the_strong_mode() {
    let Some(folder) = folder_of("helm") else { return };
    let args = |values| ["template", "kvorum", "deploy/helm", "--set", values];
    let rendered = run(folder.join("helm"), &args("cluster.enabled=true,mode=strong"));
    assert!(rendered.contains("KVORUM_LISTEN_CLUSTER, value: \"*:7382\""));
    assert_eq!(rendered.matches("{ name: cluster, port: 7382 }").count(), 2);
    let mut helm = Command::new(folder.join("helm"));
    let output = helm.args(args("cluster.enabled=true")).current_dir(root()).output().unwrap();
    assert!(!output.status.success() && complaint(&output).contains("needs mode=strong"), "{output:?}");
}

#[test]
fn the_service_and_both_certificates_cover_the_sentinels() {
    let Some(folder) = folder_of("helm") else { return };
    let values = "sentinel.enabled=true,tls.certManager.enabled=true,tls.certManager.issuerRef.name=issuer";
    let render = |file: &str| {
        run(folder.join("helm"), &["template", "kvorum", "deploy/helm", "--set", values, "--show-only", file])
    };
    assert_eq!(render("templates/services.yaml").matches("{ name: sentinel, port: 26379 }").count(), 2);
    let managed = render("templates/certificate.yaml");

    let (certs, page) = (tempfile::tempdir().unwrap(), read("docs/operate/kubernetes.md"));
    let documented = page.lines().find(|line| line.starts_with("kvorum cert node")).unwrap();
    let (place, kvorum) = (certs.path().display(), binary().display().to_string());
    let line = documented.replacen("kvorum", &kvorum, 1);
    run("bash", &["-c", &format!("cd {place} && {kvorum} cert ca --certs ca && {line}")]);
    let certificate = format!("{place}/node/node.crt");
    for end in ["default.svc", "default.svc.cluster.local"] {
        assert!(
            managed.contains(&format!("- kvorum.{end}\n"))
                && managed.contains(&format!("*.kvorum-nodes.{end}\""))
        );
        for host in [format!("kvorum.{end}"), format!("kvorum-2.kvorum-nodes.{end}")] {
            let said = run("openssl", &["x509", "-in", &certificate, "-noout", "-checkhost", &host]);
            assert!(said.contains("does match"), "{said}");
        }
    }
}

#[test]
fn the_chart_takes_numbers_and_quoted_booleans_as_they_are_meant() {
    let Some(folder) = folder_of("helm") else { return };
    let values = r#"podAnnotations={"build":20261231,"share":0.5},skipUpgradeCheck="false""#;
    let rendered =
        run(folder.join("helm"), &["template", "shop", "deploy/helm", "--is-upgrade", "--set-json", values]);
    for text in [r#"build: "20261231""#, r#"share: "0.5""#, "name: shop-check"] {
        assert!(rendered.contains(text), "{text}: {rendered}");
    }
}

#[test]
fn a_new_release_needs_a_machine_for_each_pod_unless_it_is_told_otherwise() {
    let Some(folder) = folder_of("helm") else { return };
    for (flags, wanted) in [
        ("--set zones.enabled=true", &["3"][..]),
        ("--set replicas=2", &["2"]),
        ("--set replicas=4", &["4"]),
        ("--set replicas=5,minMachines=3", &["3"]),
        ("--set minMachines=1", &[]),
        ("--is-upgrade", &[]),
        ("--is-upgrade --set minMachines=5", &["5"]),
    ] {
        let words: Vec<&str> =
            ["template", "shop", "deploy/helm"].into_iter().chain(flags.split(' ')).collect();
        let rendered = run(folder.join("helm"), &words);
        let found: Vec<&str> =
            rendered.lines().filter_map(|line| line.trim().strip_prefix("minDomains: ")).collect();
        assert_eq!(found, wanted, "{flags}");
    }
}

#[test]
fn a_pod_pauses_before_it_stops_where_kubernetes_can_do_that() {
    let Some(folder) = folder_of("helm") else { return };
    for (version, pauses) in [("1.29.4", false), ("1.30.0", true), ("v1.33.1-gke.7", true)] {
        let rendered =
            run(folder.join("helm"), &["template", "shop", "deploy/helm", "--kube-version", version]);
        assert_eq!(rendered.contains("preStop: { sleep: "), pauses, "{version}");
    }
}

#[test]
fn the_chart_is_installed_upgraded_and_a_dependency_on_a_real_api_server() {
    let mut path = std::env::var("PATH").unwrap();
    for program in ["helm", "etcd", "kube-apiserver"] {
        let Some(folder) = folder_of(program) else { return };
        path = format!("{path}:{}", folder.display());
    }
    let unshare = ["unshare", "--net", "--pid", "--fork", "--kill-child"];
    if !std::process::Command::new("env").args(unshare).arg("true").status().unwrap().success() {
        return say("SKIPPED: it needs root, for namespaces and root folders");
    }
    let (path, binary) = (format!("PATH={path}"), binary().display().to_string());
    run("env", &[&[path.as_str()], &unshare[..], &["tests/dist/chart.py", &binary]].concat());
}

#[test]
fn the_npm_package_names_the_repository_that_publishes_it() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display();
    run("install", &["-D", "wasm/npm/package.json", &format!("{out}/package/package.json")]);
    let workflow = ["MAKEFLAGS=", "GITHUB_SERVER_URL=https://git.example", "GITHUB_REPOSITORY=Owner/store"];
    run("env", &[&workflow[..], &["make", "npm-pack", &format!("NPM_OUT={out}")]].concat());
    let tarball = format!("{out}/kvorum-{}.tgz", env!("CARGO_PKG_VERSION"));
    let package: Value =
        serde_json::from_str(&run("tar", &["-xOf", &tarball, "package/package.json"])).unwrap();
    assert_eq!(package["repository"]["url"], "git+https://git.example/Owner/store.git");
}

#[test]
fn a_prerelease_is_published_under_its_own_tag_and_a_second_run_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    run("node", &["tests/dist/publish.mjs", folder.path().to_str().unwrap()]);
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
    check_panels(&dashboard, &metrics, &cluster.root().join("panels.json"));
}

/// Has Prometheus evaluate each panel on a node `n1` of the cluster `a`. Only that choice may show something.
fn check_panels(dashboard: &str, metrics: &str, file: &std::path::Path) {
    let series = metrics.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let series = line.rsplit_once(' ').unwrap().0;
        let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
        json!({ "series": format!("{name}{{cluster='a',instance='address',{labels}"), "values": "1+1x5" })
    });
    assert!(!dashboard.contains("{{instance}}"));
    let dashboard: Value = serde_json::from_str(&dashboard.replace("$__rate_interval", "5m")).unwrap();
    let mut queries = Vec::new();
    for target in
        dashboard["panels"].as_array().unwrap().iter().flat_map(|panel| panel["targets"].as_array().unwrap())
    {
        let labels = if target["legendFormat"] == "{{node}}" { "{node='n1'}" } else { "{}" };
        let shown = json!([{ "labels": labels, "value": 1 }]);
        for (cluster, node, samples) in [("a", "n1", shown), ("b", "n1", json!([])), ("a", "n2", json!([]))] {
            let query = target["expr"].as_str().unwrap().replace("$cluster", cluster).replace("$node", node);
            queries.push(json!({ "expr": format!("group by (node) ({query})"), "eval_time": "5m", "exp_samples": samples }));
        }
    }
    let test =
        json!({ "interval": "1m", "input_series": series.collect::<Value>(), "promql_expr_test": queries });
    std::fs::write(file, json!({ "tests": [test] }).to_string()).unwrap();
    run(root().join(".tools/promtool"), &["test", "rules", file.to_str().unwrap()]);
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
