//! Where the settings of `kvorum server` come from: its flags, then the environment, then a file, then the defaults.
//!
//! What the environment and the file say is put behind the flags, as if it had been typed there. So one parser checks all of
//! it, and every flag is a setting without being named here. Defaults that depend on other settings or on the container image are
//! put there too, but they do not count as given.

use super::redis_settings;
use crate::host::unusable::Unusable;
use crate::server::{Given, Origin};
use crate::shared::access::{PASSWORD_VARIABLE, Password};
use clap::{Arg, ArgAction, ArgMatches, Command};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The flag that names the file.
const CONFIG: &str = "config";
/// The settings whose defaults a container image can replace, with the variables that do so.
const IMAGE_DEFAULTS: [(&str, &str); 4] = [
    ("data", "KVORUM_DEFAULT_DATA"),
    ("listen", "KVORUM_DEFAULT_LISTEN"),
    ("admin", "KVORUM_DEFAULT_ADMIN"),
    ("peer", "KVORUM_DEFAULT_PEER"),
];

/// The flags of a server with what was said elsewhere.
#[derive(Debug, Default)]
pub struct Settings {
    /// All of them, to be parsed.
    pub flags: Vec<OsString>,
    /// Where each given value comes from, by the name of its flag.
    pub origins: BTreeMap<String, Origin>,
    /// The value of `KVORUM_PASSWORD`.
    pub password: Option<Password>,
}

/// The variable for a flag. `KVORUM_ADMIN` is the node that all other commands ask.
pub fn variable_of(flag: &str) -> String {
    match flag {
        "admin" => "KVORUM_SERVER_ADMIN".into(),
        flag => format!("KVORUM_{}", flag.to_ascii_uppercase().replace('-', "_")),
    }
}

/// The flags that are settings: all but those that only say something.
pub fn settings_of(server: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    let args = server.get_arguments().filter_map(|arg| Some((arg.get_long()?, arg)));
    args.filter(|(name, arg)| {
        !matches!(arg.get_action(), ArgAction::Help | ArgAction::HelpShort | ArgAction::HelpLong)
            && *name != "version"
    })
}

impl Settings {
    /// Adds to the `typed` flags of `server` what the environment and the file say. An error names the mistake and its place.
    pub fn gather(
        server: &Command,
        typed: &[OsString],
        variable: impl Fn(&str) -> Option<OsString>,
    ) -> Result<Settings, Unusable> {
        redis_settings::check_flags(server, typed)?;
        let mut settings = Settings { flags: typed.to_vec(), ..Settings::default() };
        for name in typed.iter().filter_map(|word| flag_name(word)) {
            settings.origins.insert(name.into(), Origin::Flag);
        }
        for (name, arg) in settings_of(server) {
            let variable_name = variable_of(name);
            if let Some(text) = variable(&variable_name).filter(|text| !text.is_empty()) {
                let said = said_by_variable(arg, text).map_err(|why| format!("{variable_name}: {why}"))?;
                settings.add(server, (name, arg), said, Origin::Variable(variable_name));
            }
        }
        if let Some(path) = settings.value_of(CONFIG).map(PathBuf::from) {
            settings.add_file(server, &path)?;
        }
        settings.add_password(variable(PASSWORD_VARIABLE))?;
        settings.add_defaults(variable);
        Ok(settings)
    }
    fn add_file(&mut self, server: &Command, path: &Path) -> Result<(), Unusable> {
        for (name, value) in read(path)? {
            let found = settings_of(server).find(|(known, _)| *known == name && name != CONFIG);
            let Some(found) = found else {
                let advice =
                    redis_settings::equivalent_of(&name).unwrap_or("`kvorum config show` lists them");
                return Err(format!("{}: `{name}` is not a setting; {advice}", path.display()).into());
            };
            let said =
                said_by_file(found.1, value).map_err(|why| format!("{}: `{name}`: {why}", path.display()))?;
            self.add(server, found, said, Origin::File(path.into()));
        }
        Ok(())
    }
    fn add_password(&mut self, value: Option<OsString>) -> Result<(), String> {
        let Some(value) = value else { return Ok(()) };
        match (value.is_empty(), self.origins.get("password-file")) {
            (true, Some(_)) => Ok(()),
            // Other empty variables are ignored. Here a secret that is missing would leave the node open.
            (true, None) => Err(format!("{PASSWORD_VARIABLE} is empty: give it a password, or unset it")),
            (false, Some(origin)) => Err(format!(
                "{PASSWORD_VARIABLE} and --password-file ({origin}) are both set: give only one of them"
            )),
            (false, None) => Password::of_variable(value).map(|password| self.password = Some(password)),
        }
    }
    /// Adds the mode that other settings imply, and the defaults of a container image. They get no origin.
    fn add_defaults(&mut self, variable: impl Fn(&str) -> Option<OsString>) {
        let has = |names: &[&str]| {
            self.flags.iter().filter_map(|word| flag_name(word)).any(|name| names.contains(&name))
        };
        let mut defaults: Vec<(&str, OsString)> = Vec::new();
        if has(&["r", "w", "resolve"]) {
            defaults.push(("mode", "available".into()));
        }
        // The peer port of a lone container stays on loopback, so that a password is all that it needs.
        let expects_peers = has(&["certs", "tls-cert", "join", "bootstrap-with", "advertise"])
            || (has(&["insecure-without-auth"]) && has(&["name", "data", "bootstrap"]));
        for (name, default) in IMAGE_DEFAULTS {
            let Some(value) = variable(default).filter(|value| !value.is_empty()) else { continue };
            defaults.push(match value.to_str().and_then(|address| address.rsplit_once(':')) {
                Some((_, port)) if name == "peer" && !expects_peers => {
                    (name, format!("127.0.0.1:{port}").into())
                }
                _ => (name, value),
            });
        }
        for (name, value) in defaults {
            if !self.origins.contains_key(name) {
                self.push(name, &value);
            }
        }
    }
    /// Adds a setting, unless something that counts more has said it, or says what it contradicts.
    fn add(&mut self, server: &Command, (name, arg): (&str, &Arg), said: Vec<OsString>, origin: Origin) {
        let opposed = |(other, other_arg): &(&str, &Arg)| {
            let is_named = |conflicts: Vec<&Arg>, id| conflicts.iter().any(|arg| arg.get_id() == id);
            self.origins.get(*other).is_some_and(|known| *known != origin)
                && (is_named(server.get_arg_conflicts_with(arg), other_arg.get_id())
                    || is_named(server.get_arg_conflicts_with(other_arg), arg.get_id()))
        };
        if self.origins.contains_key(name) || settings_of(server).any(|other| opposed(&other)) {
            return;
        }
        self.origins.insert(name.into(), origin);
        if !arg.get_action().takes_values() {
            self.flags.extend(said.iter().filter(|said| *said == "true").map(|_| format!("--{name}").into()));
            return;
        }
        said.iter().for_each(|value| self.push(name, value));
    }
    fn push(&mut self, name: &str, value: &OsStr) {
        let mut flag = OsString::from(format!("--{name}="));
        flag.push(value);
        self.flags.push(flag);
    }
    /// The last value that the flags give to `name`.
    fn value_of(&self, name: &str) -> Option<&OsStr> {
        let mut words = self.flags.iter();
        let mut found = None;
        while let Some(word) = words.next() {
            if flag_name(word) == Some(name) {
                let after = word.to_str().and_then(|word| word.split_once('='));
                found =
                    after.map(|(_, value)| OsStr::new(value)).or_else(|| words.next().map(|word| &**word));
            }
        }
        found
    }

    /// The settings that were given, with their values among the parsed `flags`.
    pub fn given(&self, server: &Command, parsed: &ArgMatches) -> Given {
        let given = |(name, arg): (&str, &Arg)| {
            let values = parsed.get_raw(arg.get_id().as_str())?;
            let value = values.map(OsStr::to_string_lossy).collect::<Vec<_>>().join(",");
            Some((name.to_owned(), (value, self.origins.get(name)?.clone())))
        };
        Given(settings_of(server).filter_map(given).collect())
    }

    /// The flag that the parser complains about, and where its value comes from; `None` if it was typed.
    pub fn origin_of(&self, complaint: &clap::Error) -> Option<(String, &Origin)> {
        let about = complaint.get(clap::error::ContextKind::InvalidArg)?.to_string();
        let name = flag_name(OsStr::new(about.split(' ').next()?))?.to_owned();
        let origin = self.origins.get(&name).filter(|origin| **origin != Origin::Flag)?;
        Some((name, origin))
    }
}

/// `name` of `--name` and `--name=value`.
fn flag_name(word: &OsStr) -> Option<&str> {
    // A value may be no text: what stands before it is.
    let bytes = word.as_encoded_bytes().strip_prefix(b"--")?;
    let end = bytes.iter().position(|byte| *byte == b'=').unwrap_or(bytes.len());
    std::str::from_utf8(&bytes[..end]).ok().filter(|name| !name.is_empty())
}

fn said_by_variable(arg: &Arg, text: OsString) -> Result<Vec<OsString>, String> {
    if arg.get_action().takes_values() {
        return Ok(match (arg.get_action(), text.to_str()) {
            (ArgAction::Append, Some(text)) => text.split(',').map(|part| part.trim().into()).collect(),
            _ => vec![text],
        });
    }
    match text.to_str().map(str::to_ascii_lowercase).as_deref() {
        Some("true" | "1" | "yes") => Ok(vec!["true".into()]),
        Some("false" | "0" | "no") => Ok(vec!["false".into()]),
        _ => Err("expected true or false".into()),
    }
}

fn said_by_file(arg: &Arg, value: Value) -> Result<Vec<OsString>, String> {
    let text = |value: Value| match value {
        Value::String(text) => Ok(OsString::from(text)),
        Value::Integer(number) => Ok(number.to_string().into()),
        Value::Boolean(_) if arg.get_action().takes_values() => {
            Err("it needs a value, not true or false".to_owned())
        }
        Value::Boolean(is_on) => Ok(is_on.to_string().into()),
        _ => Err("expected a string or an integer".to_owned()),
    };
    match value {
        Value::Array(values) if matches!(arg.get_action(), ArgAction::Append) => {
            values.into_iter().map(text).collect()
        }
        Value::String(_) | Value::Integer(_) if !arg.get_action().takes_values() => {
            Err("expected true or false, without quotes".into())
        }
        value => Ok(vec![text(value)?]),
    }
}

fn read(path: &Path) -> Result<Table, Unusable> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| Unusable::of_file(format!("{}: {error}", path.display()), &error))?;
    // The parser's own text quotes the line, which may hold a password.
    text.parse().map_err(|error: toml::de::Error| {
        if let Some(refusal) = redis_settings::refusal_of_file(path, &text) {
            return refusal.into();
        }
        let before = text.bytes().take(error.span().map_or(0, |span| span.start));
        let line = 1 + before.filter(|byte| *byte == b'\n').count();
        format!("{}: TOML parse error at line {line}: {}", path.display(), error.message()).into()
    })
}

/// Variables that look like settings and are none. Kubernetes makes some for each service, named after it.
pub fn unknown_variables(server: &Command, names: impl Iterator<Item = String>) -> Vec<String> {
    let mut known: BTreeSet<String> = settings_of(server).map(|(name, _)| variable_of(name)).collect();
    known.extend(IMAGE_DEFAULTS.map(|(_, variable)| variable.to_owned()));
    known.extend(["KVORUM_ADMIN", "KVORUM_USER", PASSWORD_VARIABLE].map(String::from));
    let is_of_service =
        |name: &str| name.contains("_SERVICE_") || name.contains("_PORT_") || name.ends_with("_PORT");
    names
        .filter(|name| name.starts_with("KVORUM_") && !known.contains(name) && !is_of_service(name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;
    use std::assert_matches;

    #[derive(Debug, clap::Parser)]
    struct Line {
        #[command(flatten)]
        options: crate::server::ServerOptions,
    }

    fn gather(
        typed: &[&str],
        variables: &[(&str, &str)],
        file: &str,
    ) -> Result<(Vec<String>, Settings), String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("kvorum.toml");
        std::fs::write(&path, file).unwrap();
        let mut typed: Vec<OsString> = typed.iter().map(OsString::from).collect();
        typed.extend(["--config".into(), path.clone().into()]);
        let variable = |name: &str| {
            variables.iter().find(|(known, _)| *known == name).map(|(_, value)| OsString::from(value))
        };
        let server = Line::command();
        let settings = Settings::gather(&server, &typed, variable)
            .map_err(|why| why.message.replace(&path.display().to_string(), "FILE"))?;
        let added =
            settings.flags[typed.len()..].iter().map(|flag| flag.to_str().unwrap().to_owned()).collect();
        Ok((added, settings))
    }

    #[test]
    fn flags_count_more_than_variables_and_those_more_than_the_file() {
        let file = "name = \"file\"\ndata = \"d\"\nmax-connections = 7\nbootstrap = true\nadmin-name = [\"a\", \"b:80\"]";
        let variables =
            [("KVORUM_NAME", "variable"), ("KVORUM_DATA", "e"), ("KVORUM_N", ""), ("KVORUM_ADMIN", "x")];
        let (added, settings) = gather(&["--name", "typed"], &variables, file).unwrap();
        assert_eq!(
            added,
            ["--data=e", "--admin-name=a", "--admin-name=b:80", "--bootstrap", "--max-connections=7"]
        );
        assert_eq!(settings.origins["name"], Origin::Flag);
        assert_eq!(settings.origins["data"].to_string(), "KVORUM_DATA");
        assert_matches!(settings.origins["max-connections"], Origin::File(_));
    }

    #[test]
    fn quorums_and_siblings_imply_a_mode_that_does_not_count_as_given() {
        for (typed, variables, file) in [
            (&["--r", "1"][..], &[][..], ""),
            (&[], &[("KVORUM_W", "3"), ("KVORUM_MODE", "")], ""),
            (&[], &[], "resolve = \"siblings\""),
        ] {
            let (added, settings) = gather(typed, variables, file).unwrap();
            assert_eq!(added.last().unwrap(), "--mode=available");
            assert!(!settings.origins.contains_key("mode"));
        }
        assert_eq!(gather(&["--n", "1"], &[], "").unwrap().0, [""; 0]);
        assert_eq!(gather(&["--r", "1"], &[], "mode = \"strong\"").unwrap().0, ["--mode=strong"]);
    }

    #[test]
    fn the_image_opens_its_peer_port_only_for_a_node_that_expects_peers() {
        let image = [("KVORUM_DEFAULT_DATA", "/data"), ("KVORUM_DEFAULT_PEER", "*:7381")];
        let added = |typed: &str, file| {
            gather(&typed.split_whitespace().collect::<Vec<_>>(), &image, file).unwrap().0
        };
        for lone in ["", "--insecure-without-auth", "--name n1 --bootstrap"] {
            assert_eq!(added(lone, ""), ["--data=/data", "--peer=127.0.0.1:7381"], "{lone}");
        }
        for member in
            ["--certs c", "--tls-cert=c", "--join h:1", "--advertise h", "--name n --insecure-without-auth"]
        {
            assert_eq!(added(member, ""), ["--data=/data", "--peer=*:7381"], "{member}");
        }
        assert_eq!(added("--certs c --peer h:1", "data = \"d\""), ["--data=d"]);
    }

    #[test]
    fn who_joins_is_not_told_to_begin_a_cluster_by_the_file() {
        let (added, _) = gather(&["--join=h:1"], &[], "bootstrap = true").unwrap();
        assert_eq!(added, [""; 0]);
        let (added, _) = gather(&["--bootstrap"], &[("KVORUM_JOIN", "h:1")], "").unwrap();
        assert_eq!(added, [""; 0]);
        // Both in one place are a mistake, which the parser names.
        let (added, _) = gather(&[], &[], "bootstrap = true\njoin = \"h:1\"").unwrap();
        assert_eq!(added.len(), 2);
    }

    #[test]
    fn a_mistake_is_named_with_its_place() {
        for (variables, file, said) in [
            (&[][..], "listn = 1", "FILE: `listn` is not a setting"),
            (&[], "config = \"x\"", "FILE: `config` is not a setting"),
            (&[], "name = ", "FILE: TOML parse error at line 1"),
            (&[], "name = true", "FILE: `name`: it needs a value"),
            (&[], "name = [\"a\"]", "FILE: `name`: expected a string or an integer"),
            (&[], "bootstrap = \"yes\"", "FILE: `bootstrap`: expected true or false"),
            (&[("KVORUM_BOOTSTRAP", "maybe")], "", "KVORUM_BOOTSTRAP: expected true or false"),
        ] {
            let why = gather(&[], variables, file).unwrap_err();
            assert!(why.starts_with(said), "{why}");
        }
        let names =
            ["KVORUM_MEMRY", "KVORUM_MEMORY", "KVORUM_SERVICE_HOST", "KVORUM_PORT", "KVORUM_ADMIN", "HOME"];
        assert_eq!(
            unknown_variables(&Line::command(), names.map(String::from).into_iter()),
            ["KVORUM_MEMRY"]
        );
    }
}
