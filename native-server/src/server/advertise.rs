//! Decides which addresses clients and other nodes are told: the host of `--advertise`, else the addresses that the
//! node listens on. 0.0.0.0 and :: mean nothing on another machine, so an address of this machine takes their place.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// `--advertise`: a host, and the port for clients if another one leads to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Advertise {
    /// A name or an address, without brackets.
    pub host: String,
    /// Of Redis clients.
    pub port: Option<u16>,
}

impl Advertise {
    /// Reads HOST or HOST:PORT. An IPv6 address with a port stands in brackets.
    pub fn parse(text: &str) -> Result<Advertise, String> {
        let wrong =
            || format!("'{text}' is no HOST or HOST:PORT, for example kv1.example or 192.168.1.5:17379");
        let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        if bare.parse::<Ipv6Addr>().is_ok() {
            return Ok(Advertise { host: bare.into(), port: None });
        }
        let (host, port) = match text.rsplit_once(':') {
            None => (text, None),
            Some((host, port)) => (host, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(wrong)?)),
        };
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) if address.parse::<Ipv6Addr>().is_ok() => address,
            _ if host.is_empty() || host.contains([':', '[', ']', '/', ' ']) => return Err(wrong()),
            _ => host,
        };
        Ok(Advertise { host: host.into(), port })
    }
}

/// What others are told about one port.
pub fn told(listened: SocketAddr, advertised: Option<&Advertise>, own: &[IpAddr]) -> String {
    match advertised {
        Some(Advertise { host, .. }) if host.contains(':') => format!("[{host}]:{}", listened.port()),
        Some(Advertise { host, .. }) => format!("{host}:{}", listened.port()),
        None if listened.ip().is_unspecified() => {
            SocketAddr::new(reachable(listened.ip(), own), listened.port()).to_string()
        }
        None => listened.to_string(),
    }
}

fn is_for_others(address: &IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_loopback() && !address.is_link_local(),
        IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
    }
}

/// What `*` stands for: `::`, which also takes IPv4, if others can reach this machine by IPv6.
pub fn everywhere(own: &[IpAddr]) -> IpAddr {
    match own.iter().any(|address| address.is_ipv6() && is_for_others(address)) {
        true => Ipv6Addr::UNSPECIFIED.into(),
        false => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Those of which a node that listens on `*` announces one. It prefers IPv4, as it would with 0.0.0.0.
pub fn preferring_ipv4(mut own: Vec<IpAddr>) -> Vec<IpAddr> {
    if own.iter().any(|address| address.is_ipv4() && is_for_others(address)) {
        own.retain(IpAddr::is_ipv4);
    }
    own
}

/// Stands in for 0.0.0.0 and ::, which everybody takes for his own machine: the first address that others may reach, of the
/// same kind if there is one. A machine without a network has only itself to tell.
fn reachable(unspecified: IpAddr, own: &[IpAddr]) -> IpAddr {
    let mut fit: Vec<&IpAddr> = own.iter().filter(|address| is_for_others(address)).collect();
    // Who listens on 0.0.0.0 has no IPv6 address; who listens on :: mostly has both.
    fit.retain(|address| address.is_ipv4() || unspecified.is_ipv6());
    let same = fit.iter().find(|address| address.is_ipv4() == unspecified.is_ipv4());
    let nobody: IpAddr =
        if unspecified.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
    same.or(fit.first()).map_or(nobody, |address| **address)
}

/// The addresses of this machine, in the order of its interfaces.
pub fn own_addresses() -> Vec<IpAddr> {
    let mut found = if_addrs::get_if_addrs().unwrap_or_default();
    found.sort_by_key(|interface| interface.index);
    found.into_iter().map(|interface| interface.ip()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_may_have_a_port() {
        let parse = |text: &str| Advertise::parse(text).map(|Advertise { host, port }| (host, port));
        for (text, host, port) in [
            ("kv1.example", "kv1.example", None),
            ("kv1.example:17379", "kv1.example", Some(17379)),
            ("10.0.0.1:1", "10.0.0.1", Some(1)),
            ("::1", "::1", None),
            ("[::1]", "::1", None),
            ("[fd00::7]:7379", "fd00::7", Some(7379)),
        ] {
            assert_eq!(parse(text), Ok((host.into(), port)), "{text}");
        }
        for text in ["", ":7379", "kv1:", "kv1:0", "kv1:70000", "kv1:x", "a:b:1", "http://kv1", "[x]:1"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_address_that_means_everybody_is_never_told() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let told = |listened: &str, own: &[&str]| {
            let own: Vec<IpAddr> = own.iter().map(|text| ip(text)).collect();
            told(listened.parse().unwrap(), None, &own)
        };
        let own = ["127.0.0.1", "::1", "169.254.1.1", "10.0.0.5", "172.17.0.1", "fe80::1", "fd00::5"];
        assert_eq!(told("0.0.0.0:7379", &own), "10.0.0.5:7379");
        assert_eq!(told("[::]:7379", &own), "[fd00::5]:7379");
        assert_eq!(told("[::]:7379", &own[..4]), "10.0.0.5:7379");
        assert_eq!(told("0.0.0.0:7379", &["127.0.0.1", "fd00::5"]), "127.0.0.1:7379");
        assert_eq!(told("127.0.0.3:7379", &own), "127.0.0.3:7379");
        let named = Advertise { host: "fd00::7".into(), port: None };
        assert_eq!(super::told("0.0.0.0:1".parse().unwrap(), Some(&named), &[]), "[fd00::7]:1");
    }
}
