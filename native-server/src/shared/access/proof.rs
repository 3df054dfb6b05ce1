//! How a node proves that it has a password without sending it: challenge and response, as in SCRAM (RFC 5802).
//!
//! The member sends a random nonce and one salt for each password that it accepts: its own if it has one, and those of the
//! administrators. For each salt the node derives the slow hash of its password, and returns an HMAC of the nonce under that key.
//! So a recorded proof is good for no other nonce, and each guess at the password in it costs the slow hash.
//!
//! Differs from SCRAM: the stored hash is the key itself, because the cluster stores nothing else.
//!
//! The slow hash runs on a thread of its own. Until it is done a proof is incomplete, and the member asks again.

use super::password::{Digest, Salt, derive, random};
use super::{Access, State};
use ring::hmac;
use std::collections::HashMap;
use std::sync::{MutexGuard, PoisonError};

/// Most passwords that a member offers. Each costs the node that joins a slow hash.
const SALT_COUNT_MAX: usize = 256;

/// What a member asks of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Challenge {
    /// Random, and used for one connection only.
    pub nonce: [u8; 32],
    /// One for each password that the member accepts.
    pub salts: Vec<Salt>,
}

/// The answer to a challenge: an HMAC for each of its first salts.
pub type Proof = Vec<[u8; 32]>;

/// What a member makes of a proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The node has one of the passwords.
    Right,
    /// It has none of them.
    Wrong,
    /// One side still computes.
    Undecided,
}

/// The slow hashes of this node's password file.
#[derive(Default)]
pub(super) struct Keys {
    /// The password that they belong to.
    password: Option<Digest>,
    by_salt: HashMap<Salt, Digest>,
    /// The salt under which this node asks for that password.
    own_salt: Option<Salt>,
    /// A thread computes more.
    is_busy: bool,
}

impl Access {
    /// A new challenge.
    pub fn challenge(&self) -> Result<Challenge, String> {
        let fresh = random()?;
        let own_salt = self.has_password().then(|| *self.keys().own_salt.get_or_insert(fresh));
        // Begins to compute what `verify` needs.
        self.derive_keys(own_salt.as_slice());
        let of_admins = admin_keys(&self.state()).into_iter().map(|(salt, _)| salt);
        let salts = own_salt.into_iter().chain(of_admins).take(SALT_COUNT_MAX).collect();
        Ok(Challenge { nonce: random()?, salts })
    }
    /// Answers a challenge as far as possible without waiting; `None` if this node has no password. `parties` names both sides.
    pub fn prove(&self, challenge: &Challenge, parties: &[u8]) -> Option<Proof> {
        let keys = self.derive_keys(&challenge.salts[..challenge.salts.len().min(SALT_COUNT_MAX)])?;
        let sign = |key: &Digest| {
            let tag = hmac::sign(&key.as_hmac_key(), &challenge.message(parties));
            tag.as_ref().try_into().expect("HMAC-SHA256 has 32 bytes")
        };
        Some(keys.iter().map(sign).collect())
    }
    /// Checks the answer to a challenge of this node, against the passwords that are in force now.
    pub fn verify(&self, challenge: &Challenge, parties: &[u8], proof: &Proof) -> Verdict {
        let own_salt = self.keys().own_salt;
        let own = own_salt.and_then(|salt| Some((salt, self.derive_keys(&[salt])?.pop()?)));
        let accepted: HashMap<Salt, Digest> = admin_keys(&self.state()).into_iter().chain(own).collect();
        let message = challenge.message(parties);
        let is_right = |(salt, tag): (&Salt, &[u8; 32])| {
            accepted.get(salt).is_some_and(|key| hmac::verify(&key.as_hmac_key(), &message, tag).is_ok())
        };
        if challenge.salts.iter().zip(proof).any(is_right) {
            Verdict::Right
        } else if (own_salt.is_some() && own.is_none()) || proof.len() < challenge.salts.len() {
            Verdict::Undecided
        } else {
            Verdict::Wrong
        }
    }
    fn keys(&self) -> MutexGuard<'_, Keys> {
        self.0.keys.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// The keys of the password file for the first salts, as far as they are known. Begins to compute the others.
    fn derive_keys(&self, salts: &[Salt]) -> Option<Vec<Digest>> {
        let password = Digest::of(self.state().password.as_deref()?);
        let mut keys = self.keys();
        if keys.password.replace(password) != Some(password) || keys.by_salt.len() > 4 * SALT_COUNT_MAX {
            keys.by_salt.clear();
        }
        let missing: Vec<Salt> =
            salts.iter().filter(|salt| !keys.by_salt.contains_key(*salt)).copied().collect();
        if !missing.is_empty() && !keys.is_busy {
            let access = self.clone();
            let compute = move || {
                for salt in missing {
                    let key = derive(salt, password);
                    let mut keys = access.keys();
                    if keys.password == Some(password) {
                        keys.by_salt.insert(salt, key);
                    }
                }
                access.keys().is_busy = false;
            };
            keys.is_busy = std::thread::Builder::new().name("proof".into()).spawn(compute).is_ok();
        }
        Some(salts.iter().map_while(|salt| keys.by_salt.get(salt).copied()).collect())
    }
}

impl Challenge {
    /// What a proof signs.
    fn message(&self, parties: &[u8]) -> Vec<u8> {
        [b"kvorum join", &self.nonce[..], parties].concat()
    }
}

/// The stored hashes of all who can log in and change users.
fn admin_keys(state: &State) -> Vec<(Salt, Digest)> {
    let admins = state.users.iter().filter(|user| user.is_on && user.is_admin());
    admins.flat_map(|user| &user.passwords).map(|hash| hash.salted()).collect()
}
