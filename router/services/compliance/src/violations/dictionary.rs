//! The texts and results that many events share, so that each event stays small.

use std::collections::BTreeMap;

use dnc_core::base::ids::RequestId;
use dnc_proof::facts::Fact;
use foldhash::HashMap;

use super::addresses::CheckAddresses;
use super::event_reader::EventContext;
use super::events::{CallEvent, StoredCallRef};
use super::explanation::Explanation;
use super::facts::{ScopeHash, StatedFacts, TextHash};
use super::profiles::ProfileSet;
use super::stored::StoredCall;
use crate::calls::details::OTHER;

/// The limit on each table of a [`Dictionary`].
const MAX_SHARED: usize = if cfg!(test) { 16 } else { 20_000 };

/// The values that events refer to.
#[derive(Default)]
pub struct Dictionary {
    calls: Vec<StoredCall>,
    call_indexes: HashMap<StoredCall, usize>,
    /// Whether each disposition asks not to be called.
    dispositions: HashMap<String, bool>,
    explanations: HashMap<TextHash, Explanation>,
    pub agents: NameTable,
    pub addresses: CheckAddresses,
    pub campaigns: NameTable,
    /// The names of the call logs.
    pub files: BTreeMap<RequestId, String>,
}

/// What events take from the context of a call or a check.
#[derive(Clone, Copy)]
pub(super) struct ContextFacts {
    pub stated: StatedFacts,
    pub agent: TextHash,
    pub line: u32,
    /// Whether its disposition asks not to be called.
    pub asks_to_stop: bool,
    pub is_before_dialing: bool,
    pub is_recheck: bool,
}

#[derive(Default)]
pub struct NameTable(HashMap<TextHash, String>);

impl NameTable {
    fn insert(&mut self, hash: TextHash, name: String) {
        if !hash.is_empty() && self.0.len() < MAX_SHARED {
            self.0.entry(hash).or_insert(name);
        }
    }

    /// One value for all names that the table had no space for.
    pub fn key(&self, hash: TextHash) -> TextHash {
        if hash.is_empty() || self.0.contains_key(&hash) { hash } else { TextHash::OTHER }
    }

    pub fn get(&self, hash: TextHash) -> &str {
        if hash.is_empty() { "" } else { self.0.get(&hash).map_or("(others)", String::as_str) }
    }
}

impl Dictionary {
    pub fn stored<'a>(&'a self, call: &'a CallEvent) -> &'a StoredCall {
        match &call.stored {
            StoredCallRef::Shared(index) => &self.calls[*index],
            StoredCallRef::Own(stored) => stored,
        }
    }

    pub(super) fn add_call(&mut self, stored: StoredCall, file: &str) -> StoredCallRef {
        if let Some(import) = stored.import.filter(|_| self.files.len() < MAX_SHARED) {
            self.files.entry(import).or_insert_with(|| file.into());
        }
        if self.calls.len() < MAX_SHARED && stored.cases.len() <= 4 && !self.call_indexes.contains_key(&stored) {
            self.call_indexes.insert(stored.clone(), self.calls.len());
            self.calls.push(stored.clone());
        }
        self.call_indexes.get(&stored).copied().map_or_else(|| StoredCallRef::Own(stored.into()), StoredCallRef::Shared)
    }

    pub(super) fn add_explanation(&mut self, explanation: Explanation) -> TextHash {
        let key = TextHash::new(&format!("{explanation:?}"));
        if self.explanations.len() < MAX_SHARED {
            self.explanations.entry(key).or_insert(explanation);
        }
        key
    }

    pub(super) fn explanation(&self, key: TextHash) -> Explanation {
        self.explanations.get(&key).cloned().unwrap_or_default()
    }

    fn is_stop_disposition(&mut self, text: String) -> bool {
        if self.dispositions.len() >= MAX_SHARED {
            self.dispositions.clear();
        }
        !text.is_empty()
            && *self.dispositions.entry(text).or_insert_with_key(|text| dnc_files::is_stop_disposition(text))
    }

    pub(super) fn add_context(&mut self, text: &str) -> ContextFacts {
        let EventContext { brand, campaign, api, call } = EventContext::decode(text).unwrap_or_default();
        let (names, agent, line) = (ScopeHash::new(&brand, &campaign), TextHash::new(&call.agent), call.line());
        let live = if call.prerecorded == "false" { ProfileSet::LIVE } else { ProfileSet::ANY };
        let profile = ProfileSet::with_values([&*call.channel, &call.purpose, &call.technology]).narrow(live);
        self.addresses.insert_state(&call.state);
        self.agents.insert(agent, call.agent);
        self.campaigns.insert(names.campaign(), campaign);
        let is_other = [&call.technology, &call.purpose, &call.channel].map(|value| value == OTHER);
        ContextFacts {
            stated: StatedFacts { names, profile, is_other, states: TextHash::new(&call.state) },
            agent,
            line,
            asks_to_stop: self.is_stop_disposition(call.disposition),
            is_before_dialing: !call.before_dialing.is_empty(),
            is_recheck: api == dnc_pipeline::Api::Recheck.as_str(),
        }
    }
}
