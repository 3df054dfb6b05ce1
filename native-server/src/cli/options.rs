//! The flags that say which node to ask, and how to log in to it.

use super::exit::complain;
use crate::host::certificates::CA_FILE;
use crate::host::certificates::pem::certificates_in;
use crate::shared::access::{DEFAULT, PASSWORD_VARIABLE, Password, read_password, warning_about};
use clap::Args;
use std::path::Path;
use ureq::tls::{Certificate, RootCerts};

/// The default address of the admin port.
pub const ADMIN: &str = "http://127.0.0.1:7380";

/// Which node to ask.
#[derive(Debug, Clone, Args)]
pub struct AdminOptions {
    /// Admin port of any node of the cluster
    #[arg(
        long,
        value_name = "URL",
        default_value = ADMIN,
        env = "KVORUM_ADMIN",
        // An address may have a password in it.
        hide_env_values = true,
        value_parser = admin_url
    )]
    pub admin: String,
    /// Folder with the CA certificate (`ca.crt`), for an admin port with TLS
    #[arg(long, value_name = "DIR", env = "KVORUM_CERTS", value_parser = Authority::read)]
    pub certs: Option<Authority>,
    /// The same as a file, in place of --certs
    #[arg(long, value_name = "FILE", env = "KVORUM_TLS_CA", value_parser = Authority::of_file)]
    pub tls_ca: Option<Authority>,
    /// User to log in as
    #[arg(long, value_name = "NAME", env = "KVORUM_USER", default_value = DEFAULT)]
    pub user: String,
    /// File with the password of that user, if it needs one. The variable KVORUM_PASSWORD can hold the password instead
    #[arg(long, value_name = "FILE", env = "KVORUM_PASSWORD_FILE", value_parser = own_password_file)]
    pub password_file: Option<Password>,
    /// The value of `KVORUM_PASSWORD`, which has no flag.
    #[arg(skip = password_variable().ok().flatten())]
    pub password: Option<Password>,
    /// The `Authorization` header that a node has given this command, in place of its user and password.
    #[arg(skip)]
    pub authorization: Option<Password>,
}

impl AdminOptions {
    pub fn authority(&self) -> Option<&Authority> {
        self.tls_ca.as_ref().or(self.certs.as_ref())
    }

    /// The base URL of requests. The default address takes its scheme from the other flags.
    pub fn url(&self) -> String {
        let address = if self.admin == ADMIN { ADMIN.trim_start_matches("http://") } else { &self.admin };
        if address.contains("://") { address.to_owned() } else { format!("{}{address}", self.scheme()) }
    }

    /// The scheme for an address that has none.
    pub fn scheme(&self) -> &'static str {
        if self.authority().is_some() || self.admin.starts_with("https://") { "https://" } else { "http://" }
    }
}

/// The password in `KVORUM_PASSWORD`, unless that is empty.
pub fn password_variable() -> Result<Option<Password>, String> {
    let value = std::env::var_os(PASSWORD_VARIABLE).filter(|value| !value.is_empty());
    value.map(Password::of_variable).transpose()
}

/// `--password-file`.
fn own_password_file(file: &str) -> Result<Password, String> {
    match password_variable()? {
        Some(_) => Err(format!("{PASSWORD_VARIABLE} is set too: give only one of them")),
        None => password(file),
    }
}

/// Reads a password file.
pub fn password(file: &str) -> Result<Password, String> {
    let password = read_password(Path::new(file))?;
    if let Some(warning) = warning_about(file, &password) {
        complain(format!("warning: {warning}"));
    }
    Ok(Password(password))
}

/// Where keys are.
#[derive(Debug, Clone, Args)]
pub struct KeysOptions {
    /// Number of the database, as in SELECT
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    pub keyspace: u8,
    #[command(flatten)]
    pub admin: AdminOptions,
}

/// Where an import writes.
#[derive(Debug, Clone, Args)]
pub struct TargetOptions {
    /// Number of the database, as in SELECT [default: 0, or that in the address of a Redis]
    #[arg(long, value_name = "NUMBER")]
    pub keyspace: Option<u8>,
    #[command(flatten)]
    pub admin: AdminOptions,
}

impl TargetOptions {
    /// With this database, unless one is given.
    pub fn or(&self, keyspace: u8) -> KeysOptions {
        KeysOptions { keyspace: self.keyspace.unwrap_or(keyspace), admin: self.admin.clone() }
    }
}

/// The address of an admin port. Without a scheme it is the one that the other flags suggest.
pub fn admin_url(text: &str) -> Result<String, String> {
    let url = if text.contains("://") { text.to_owned() } else { format!("http://{text}") };
    let parsed: Result<ureq::http::Uri, _> = url.parse();
    let is_one = parsed.is_ok_and(|uri| {
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let host = uri.host().unwrap_or_default();
        // A port that is no number counts as none.
        let is_address = !host.is_empty() && (authority.ends_with(host) || uri.port_u16().is_some());
        matches!(uri.scheme_str(), Some("http" | "https")) && is_address
    });
    if is_one {
        Ok(text.trim_end_matches('/').to_owned())
    } else {
        Err("give it as HOST:PORT, http://HOST:PORT or https://HOST:PORT, for example 127.0.0.1:7380".into())
    }
}

/// The certificate authority of the nodes.
#[derive(Debug, Clone)]
pub struct Authority(pub RootCerts);

impl Authority {
    /// Reads its certificate from a folder.
    pub fn read(folder: &str) -> Result<Authority, String> {
        Authority::of_file(&Path::new(folder).join(CA_FILE).to_string_lossy())
    }

    /// Reads it from a file.
    pub fn of_file(file: &str) -> Result<Authority, String> {
        let pem = std::fs::read(file).map_err(|error| error.to_string());
        let certificates =
            pem.and_then(|pem| certificates_in(&pem)).map_err(|why| format!("{file}: {why}"))?;
        Ok(Authority(certificates.iter().map(|der| Certificate::from_der(der).to_owned()).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_admin_address_is_http() {
        assert_eq!(admin_url("127.0.0.1:7380"), Ok("127.0.0.1:7380".into()));
        assert_eq!(admin_url("https://x"), Ok("https://x".into()));
        assert_eq!(admin_url("http://n1.example:80/"), Ok("http://n1.example:80".into()));
        assert_eq!(admin_url("[::1]:7380"), Ok("[::1]:7380".into()));
        for text in ["", "ftp://x", "http://", "http://:80", "http://a b", "x:99999", "://x"] {
            assert!(admin_url(text).is_err(), "{text}");
        }
    }
}
