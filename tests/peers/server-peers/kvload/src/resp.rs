//! Single-threaded epoll RESP client: many connections, pipelining.
use crate::routed::Routed;
use crate::*;
use mio::{net::TcpStream, Events, Interest, Poll, Token};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

struct Conn {
    s: TcpStream,
    out: Vec<u8>,
    off: usize,
    inb: Vec<u8>,
    pos: usize,
    pending: usize,
    t0: Instant,
    due: Instant,
    /// When the last reply came.
    answered: Instant,
}

/// One reply at `b[p..]`: (end, is_error, is_null), or None when it is not whole yet.
/// An array counts as an error or as null if one of its elements does.
fn reply(b: &[u8], p: usize) -> Option<(usize, bool, bool)> {
    let nl = b[p..].iter().position(|&c| c == b'\n')? + p;
    match b[p] {
        b'-' => Some((nl + 1, true, false)),
        b'$' => {
            let n: i64 = std::str::from_utf8(&b[p + 1..nl - 1]).ok()?.parse().ok()?;
            if n < 0 {
                return Some((nl + 1, false, true));
            }
            let e = nl + 1 + n as usize + 2;
            if b.len() < e {
                None
            } else {
                Some((e, false, false))
            }
        }
        b'*' => {
            let count: i64 = std::str::from_utf8(&b[p + 1..nl - 1]).ok()?.parse().ok()?;
            (0..count).try_fold((nl + 1, false, count < 0), |(at, has_error, has_null), _| {
                let (end, is_error, is_null) = reply(b, at)?;
                Some((end, has_error || is_error, has_null || is_null))
            })
        }
        b'_' => Some((nl + 1, false, true)),
        _ => Some((nl + 1, false, false)),
    }
}

fn connect(addr: &str) -> std::io::Result<TcpStream> {
    let tcp = std::net::TcpStream::connect(addr)?;
    tcp.set_nodelay(true)?;
    tcp.set_nonblocking(true)?;
    Ok(TcpStream::from_std(tcp))
}

pub fn run(o: &Opt, mut routed: Option<Routed>) -> Report {
    let mut rng = Rng::new(std::process::id() as u64);
    let mut kg = KeyGen::new(o.keys, o.dist);
    // values: a ring of distinct random bodies
    let vals: Vec<Vec<u8>> = (0..o.values).map(|_| value(o.value, &mut rng)).collect();
    let mut poll = Poll::new().unwrap();
    let start = Instant::now();
    let mut cs: Vec<Conn> = (0..o.conns)
        .map(|i| {
            let addr = &o.addrs[i % o.addrs.len()];
            let mut s = connect(addr).unwrap_or_else(|e| {
                eprintln!("connect {addr}: {e}");
                std::process::exit(1)
            });
            poll.registry().register(&mut s, Token(i), Interest::READABLE | Interest::WRITABLE).unwrap();
            Conn {
                s,
                out: vec![],
                off: 0,
                inb: vec![],
                pos: 0,
                pending: 0,
                t0: start,
                due: start,
                answered: start,
            }
        })
        .collect();
    let mut hist = hdrhistogram::Histogram::<u64>::new_with_bounds(1, 120_000_000, 3).unwrap();
    let mut errs: HashMap<String, u64> = HashMap::new();
    let (mut ops, mut misses, mut issued) = (0u64, 0u64, 0u64);
    let mut events = Events::with_capacity(1024);
    let begin = Instant::now();
    let warm_end = begin + Duration::from_secs_f64(o.warm);
    let end = warm_end + Duration::from_secs_f64(o.secs);
    let gap = if o.rate > 0.0 {
        Some(Duration::from_secs_f64(o.conns as f64 * o.pipeline as f64 / o.rate))
    } else {
        None
    };
    for (i, c) in cs.iter_mut().enumerate() {
        c.due = begin + gap.map_or(Duration::ZERO, |g| g.mul_f64(i as f64 / o.conns as f64));
    }
    let mut first = begin;
    let mut started = o.warm == 0.0;
    let mut tmp = vec![0u8; 1 << 18];
    let mut last;
    let mut dead = 0;
    loop {
        let now = Instant::now();
        last = now;
        if !started && now >= warm_end {
            started = true;
            first = now;
            hist.reset();
            ops = 0;
            misses = 0;
            errs.clear();
        }
        if o.ops == 0 && now >= end && routed.is_none() {
            break;
        }
        if o.ops > 0 && ops >= o.ops {
            break;
        }
        if dead == cs.len() {
            break;
        }
        for (index, c) in cs.iter_mut().enumerate() {
            if c.pending > 0 || c.pos == usize::MAX {
                continue;
            }
            if o.ops > 0 && issued >= o.ops {
                continue;
            }
            if gap.is_some() && c.due > now {
                continue;
            }
            c.out.clear();
            c.off = 0;
            if let Some(routed) = &mut routed {
                let wanted = if now < end { o.pipeline } else { 0 };
                c.pending = routed.append(index % o.addrs.len(), wanted, &mut rng, &mut c.out);
            } else {
                for _ in 0..o.pipeline {
                    let k = key16(kg.next(&mut rng));
                    if o.mix == Mix::Incr {
                        c.out.extend_from_slice(b"*2\r\n$4\r\nINCR\r\n$4\r\nhits\r\n");
                    } else if o.mix == Mix::Limit {
                        let script = "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 1000) end return n";
                        let _ = write!(
                            c.out,
                            "*4\r\n$4\r\nEVAL\r\n${}\r\n{script}\r\n$1\r\n1\r\n$5\r\nlimit\r\n",
                            script.len()
                        );
                    } else if o.mix == Mix::Set {
                        let v = &vals[issued as usize % vals.len()];
                        let _ = write!(c.out, "*3\r\n$3\r\nSET\r\n$16\r\n");
                        c.out.extend_from_slice(&k);
                        let _ = write!(c.out, "\r\n${}\r\n", v.len());
                        c.out.extend_from_slice(v);
                        c.out.extend_from_slice(b"\r\n");
                    } else {
                        let _ = write!(c.out, "*2\r\n$3\r\nGET\r\n$16\r\n");
                        c.out.extend_from_slice(&k);
                        c.out.extend_from_slice(b"\r\n");
                    }
                    issued += 1;
                }
                c.pending = o.pipeline;
            }
            c.t0 = if let Some(g) = gap {
                let d = c.due;
                c.due += g;
                // If the connection was free in time, the delay is the client's own.
                if o.sleeps && c.answered <= d {
                    Instant::now()
                } else {
                    d
                }
            } else {
                Instant::now()
            };
            flush(c);
        }
        // The servers spend CPU time on every request that was sent, so each must be answered and counted.
        if routed.is_some() && (dead > 0 || cs.iter().all(|c| c.pending == 0)) {
            break;
        }
        // epoll rounds a wait up to a millisecond, which would count as latency: a paced client sleeps only if told to.
        let to = if gap.is_some() && !o.sleeps {
            Duration::ZERO
        } else {
            let idle = cs.iter().filter(|c| gap.is_some() && c.pending == 0);
            let next = idle.map(|c| c.due.saturating_duration_since(Instant::now())).min();
            next.unwrap_or(Duration::MAX).min(Duration::from_millis(100))
        };
        let _ = poll.poll(&mut events, Some(to));
        for e in events.iter() {
            let c = &mut cs[e.token().0];
            if c.pos == usize::MAX {
                continue;
            }
            if e.is_writable() {
                flush(c);
            }
            loop {
                match c.s.read(&mut tmp) {
                    Ok(0) => {
                        kill(c, &mut dead, &mut errs);
                        break;
                    }
                    Ok(n) => {
                        c.inb.extend_from_slice(&tmp[..n]);
                        if n < tmp.len() {
                            break;
                        }
                    }
                    Err(e) if e.kind() == std::io::ErrorKind::WouldBlock => break,
                    Err(_) => {
                        kill(c, &mut dead, &mut errs);
                        break;
                    }
                }
            }
            if c.pos == usize::MAX {
                continue;
            }
            let t = Instant::now();
            while c.pending > 0 && c.pos < c.inb.len() {
                let Some((e, er, nul)) = reply(&c.inb, c.pos) else { break };
                if er {
                    let s = String::from_utf8_lossy(&c.inb[c.pos + 1..e]).into_owned();
                    *errs.entry(s.split_whitespace().next().unwrap_or("").into()).or_default() += 1;
                }
                if nul {
                    misses += 1
                }
                c.pos = e;
                c.pending -= 1;
                c.answered = t;
                ops += 1;
                let _ = hist.record((t - c.t0).as_micros().max(1) as u64);
            }
            if c.pos == c.inb.len() {
                c.inb.clear();
                c.pos = 0
            }
        }
    }
    Report { hist, ops, errs, secs: (last - first).as_secs_f64(), misses }
}

fn kill(c: &mut Conn, dead: &mut usize, errs: &mut HashMap<String, u64>) {
    *errs.entry("CLOSED".into()).or_default() += 1;
    c.pos = usize::MAX;
    *dead += 1;
}

/// Writes what it can; mio is edge-triggered and both interests are registered, so the rest goes out on the
/// next writable event.
fn flush(c: &mut Conn) {
    while c.off < c.out.len() {
        let Ok(count) = c.s.write(&c.out[c.off..]) else { return };
        c.off += count;
    }
}
