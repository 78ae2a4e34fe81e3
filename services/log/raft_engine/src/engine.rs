//! raft-rs plus what it leaves to its user.
//!
//! **Persistence.** A Ready's entries may be written while later Readys are taken. raft-rs hands out messages that must wait
//! for that ("persisted messages"); they are held here and come with a later Ready, so the owner sends whatever it gets.
//! raft-rs 0.7 lets a leader send at once even when its own vote for this term is not durable yet (a single voter that has
//! learners): after a crash it could lead the same term again with other entries. Such messages are held as well.
//!
//! Answers to heartbeats are the exception: they say nothing of entries, so they wait for term and vote only. A follower whose disk is full or slow
//! then still keeps its leader's lease.
//!
//! **Election timeouts.** raft-rs draws them from the thread's generator. Here its own timeout is fixed at twice the election
//! timeout, never reached, and this module makes it elapse early: after [T, 2T) ticks, drawn from a generator that the owner
//! seeds. So the same inputs give the same outputs.
//!
//! **Entries that are written twice.** Entries may be written, replaced by another leader's, and written again before the first write is durable.
//! raft-rs only looks whether the entry that was written is there, and would take it for durable after the first write, which the second one still
//! takes away. So nothing counts as durable here from the first entry on that a write under way contains.
//!
//! **Leases.** A leader may rely on those who heard from it not to vote for another one within the election timeout. raft-rs breaks that
//! promise in three cases. A node that was restarted has forgotten whom it heard. A node that hears of a higher term forgets its leader at once, also
//! when a late answer to a pre-vote brings the news. So this module counts the ticks itself (`quiet_ticks`). And a node that was told to take over may
//! do so much later, so a leader that told one, and still leads when the transfer is given up, ends its own term.
//!
//! **Empty logs.** A node without an entry and without a vote is new, or has lost its disk, and with it what it promised and what it held. So it
//! votes only for others that have nothing either; and a node without an entry is elected only when *every* voter agrees, which none does that
//! has a log. So replicas of a new log found it together, and a log that exists is never founded again beside itself. Who has voted is a
//! founder with a disk: it helps the first leader back whose entries had reached nobody yet. Whoever is no founder takes a log only as a
//! learner: filled as a voter, it would vote for those who lack what it had acknowledged before.
//!
//! **When not to campaign.** A node whose own vote is a quorum becomes leader in the middle of a call, and raft-rs asserts that
//! its log is durable then; it also reads back what is not applied yet, which a snapshot being installed has taken away.
//! Elections wait for both.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeV2, ConfState, Entry, HardState, Message, MessageType, Snapshot,
    SnapshotMetadata,
};
use raft::{Changer, Config, Progress, RawNode, ReadOnlyOption, ReadState, SnapshotStatus, StateRole, CAMPAIGN_TRANSFER};

use prost::Message as _;

use crate::abi_types::FreEntryRef;
use crate::fail::{invalid, misuse, unavailable, Code, Fail};
use crate::logs::{self, SharedLines};
use crate::mirror::{Handle, Kind, Meta, Mirror, SnapshotWanted};
use crate::validate;

#[derive(Clone, Debug)]
pub struct Options {
    pub id: u64,
    pub election_seed: u64,
    pub applied: u64,
    pub max_message_payload_bytes: u64,
    pub max_ready_payload_bytes: u64,
    pub election_tick: usize,
    pub heartbeat_tick: usize,
    pub max_inflight: usize,
    pub check_quorum: bool,
    pub pre_vote: bool,
    pub quiet_ticks: usize,
    pub log_level: u32,
}

/// What the owner's log holds at start.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    pub hard_state: HardState,
    pub conf_state: ConfState,
    pub compacted_index: u64,
    pub compacted_term: u64,
}

/// What the owner must do now. Entries are in the mirror; here are their indexes.
#[derive(Debug, Default)]
pub struct Ready {
    pub number: u64,
    /// hard_state, snapshot and entries must be durable, in this order, before `on_persist_ready(number)`.
    pub must_persist: bool,
    pub hard_state: Option<HardState>,
    pub soft_state: Option<(StateRole, u64)>,
    pub snapshot: Option<SnapshotMetadata>,
    pub snapshot_data: Vec<u8>,
    pub entries: Range<u64>,
    pub messages: Vec<Message>,
    pub committed: Range<u64>,
    pub read_states: Vec<ReadState>,
    pub wanted: Vec<SnapshotWanted>,
    /// Peers need entries from these indexes on, which are not at hand.
    pub entries_wanted: Vec<u64>,
}

/// A Ready on its way to the disk.
struct Write {
    number: u64,
    // Of its snapshot or entries.
    first_index: u64,
}

struct Held {
    until_number: u64,
    messages: Vec<Message>,
}

pub struct Engine {
    node: RawNode<Mirror>,
    lines: SharedLines,

    election_rng: SplitMix64,
    election_timeout: usize,
    // The timeout is drawn anew whenever these change.
    seen: (u64, StateRole),

    last_number: u64,
    unpersisted: VecDeque<Write>,
    held: Vec<Held>,
    released: Vec<Message>,
    // The latest Ready that carries a new term or vote and is not durable yet; 0: none.
    vote_number: u64,
    given_vote: (u64, u64),

    // No vote for others before they are over: a leader relies on this node.
    quiet_ticks: usize,
    // A peer was told to take over in this term.
    told_to_take_over: bool,
    // Those who vote or would vote for this node, which has no entry yet.
    founders: Vec<Message>,
    // Of a node without an entry: it has voted, so it has its disk since the log was founded.
    is_founder: bool,
    // Whom it would help to found a log, in which term.
    founds_with: (u64, u64),
    // When this leader knew that it had heard of them, in ticks: raft-rs forgets it once per election timeout, until the next answer.
    ticks: u64,
    heard_of: BTreeMap<u64, u64>,
}

impl Engine {
    /// `entries`: those behind the compacted index, in order.
    pub fn open(
        options: &Options,
        stored: Stored,
        entries: impl Iterator<Item = (u64, Meta, Vec<u8>)>,
    ) -> Result<Engine, Fail> {
        let base = stored.compacted_index;
        let given_vote = (stored.hard_state.term, stored.hard_state.vote);
        validate::check_conf_state(&stored.conf_state)?;
        if base >= validate::MAX_NUMBER || (base == 0) != (stored.compacted_term == 0) {
            return invalid(format!("compaction point {base} of term {}", stored.compacted_term));
        }
        let mut mirror = Mirror::new(stored.conf_state, base, stored.compacted_term);
        let mut last_term = stored.compacted_term;
        let (mut hard_state, mut last_change) = (stored.hard_state, 0);
        for (index, meta, conf_change) in entries {
            if index != mirror.last() + 1 || meta.term < last_term || meta.term == 0 {
                return Err(Fail::new(
                    Code::DataLoss,
                    format!(
                        "entry {index} of term {} stored behind entry {} of term {last_term}",
                        meta.term,
                        mirror.last()
                    ),
                ));
            }
            if meta.kind == Kind::ConfChange {
                validate::decode_conf_change(&conf_change)?;
                // A leader appends a change only when the one before is committed. The stored commit may be older, and
                // a node that campaigns two changes behind can win with a majority that shares nobody with today's.
                hard_state.commit = hard_state.commit.max(last_change);
                last_change = index;
            }
            last_term = meta.term;
            mirror.push(meta, &conf_change);
        }
        let hard_state = check_hard_state(hard_state, options.applied, &mirror)?;
        mirror = mirror.with_hard_state(hard_state);

        let (logger, lines) = logs::logger(options.log_level);
        let mut election_rng = SplitMix64(options.election_seed);
        let config = config(options)?;
        let election_timeout = draw_timeout(&mut election_rng, config.election_tick);
        let node = RawNode::new(&config, mirror, &logger)?;
        let seen = (node.raft.term, node.raft.state);
        Ok(Engine {
            node,
            lines,
            election_rng,
            election_timeout,
            seen,
            last_number: 0,
            unpersisted: VecDeque::new(),
            held: Vec::new(),
            released: Vec::new(),
            vote_number: 0,
            given_vote,
            quiet_ticks: options.quiet_ticks,
            told_to_take_over: false,
            founders: Vec::new(),
            is_founder: given_vote.1 != raft::INVALID_ID,
            founds_with: (raft::INVALID_ID, 0),
            ticks: 0,
            heard_of: BTreeMap::new(),
        })
    }

    pub fn node(&self) -> &RawNode<Mirror> {
        &self.node
    }

    pub fn mirror(&self) -> &Mirror {
        self.node.store()
    }

    pub fn lines(&self) -> &SharedLines {
        &self.lines
    }

    fn leads(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    fn need_leader(&self) -> Result<(), Fail> {
        if self.leads() {
            return Ok(());
        }
        let leader = self.node.raft.leader_id;
        let text = match leader {
            0 => "not the leader, and no leader is known".to_owned(),
            _ => format!("not the leader; node {leader} leads"),
        };
        Err(Fail::new(Code::NotLeader, text))
    }

    // ---- time and elections ----

    pub fn tick(&mut self) {
        self.quiet_ticks = self.quiet_ticks.saturating_sub(1);
        self.ticks += 1;
        let active = self.node.raft.prs().iter().filter(|(_, progress)| progress.recent_active);
        self.heard_of.extend(active.map(|(id, _)| (*id, self.ticks)));
        let raft = &self.node.raft;
        if raft.state != StateRole::Leader && raft.election_elapsed + 1 >= self.election_timeout {
            if self.must_not_campaign() {
                return;
            }
            let elapsed = raft.randomized_election_timeout() - 1;
            self.node.raft.election_elapsed = elapsed;
            self.draw_timeout();
        }
        self.node.tick();
        self.remind_successor();
        if self.told_to_take_over && self.leads() && self.node.raft.lead_transferee.is_none() {
            let term = self.node.raft.term;
            self.node.raft.become_follower(term, raft::INVALID_ID);
        }
        self.note_change();
    }

    // raft-rs tells it only once to take over. That message may be lost, and a node ignores it until it has applied every
    // change of members, such as the one that has just given it a vote.
    fn remind_successor(&mut self) {
        if let Some(successor) = self.node.raft.lead_transferee {
            let raft = &mut self.node.raft;
            if raft.prs().get(successor).map(|progress| progress.matched) == Some(raft.raft_log.last_index()) {
                raft.send_timeout_now(successor);
            }
        }
    }

    // The pre-votes count when all are there, and so do the votes, because only a vote makes a founder.
    fn found_with(&mut self, vote: Message) -> Result<(), Fail> {
        let round = |one: &Message| (one.term, one.get_msg_type());
        self.founders.retain(|other| round(other) == round(&vote) && other.from != vote.from);
        self.founders.push(vote);
        if self.founders.len() + 1 < self.node.raft.prs().conf().voters().ids().len() {
            return Ok(());
        }
        for vote in std::mem::take(&mut self.founders) {
            self.node.step(vote)?;
        }
        self.note_change();
        Ok(())
    }

    pub fn campaign(&mut self) -> Result<(), Fail> {
        if self.leads() {
            return Ok(());
        }
        if !self.node.raft.promotable() {
            return invalid("only a voter can campaign");
        }
        if self.must_not_campaign() {
            return unavailable("cannot campaign before log and snapshot are durable and applied");
        }
        self.node.campaign()?;
        self.note_change();
        if self.node.raft.state == StateRole::Follower {
            return unavailable("cannot campaign: a configuration change is committed but not applied");
        }
        Ok(())
    }

    // Whether raft-rs would panic on starting an election now.
    fn must_not_campaign(&self) -> bool {
        let raft = &self.node.raft;
        let log = &raft.raft_log;
        if self.mirror().base_index() > log.applied {
            return true; // a snapshot is still being installed
        }
        log.persisted != log.last_index() && raft.prs().has_quorum(&std::iter::once(raft.id).collect())
    }

    fn draw_timeout(&mut self) {
        self.election_timeout = draw_timeout(&mut self.election_rng, self.node.raft.election_timeout());
    }

    // After a restart only its vote tells that a node is a founder, and a new term clears the vote. So until an entry is durable, a founder
    // that hears of a term in another way than by voting gives that term's vote to itself.
    fn stay_founder(&mut self) {
        let raft = &mut self.node.raft;
        if raft.vote != raft::INVALID_ID {
            self.is_founder = true;
        } else if self.is_founder && raft.raft_log.persisted == 0 {
            raft.vote = raft.id;
        }
    }

    fn note_change(&mut self) {
        self.stay_founder();
        let now = (self.node.raft.term, self.node.raft.state);
        if now != self.seen {
            self.seen = now;
            self.draw_timeout();
            self.node.mut_store().forget_wanted();
            self.told_to_take_over = false;
            self.heard_of.clear();
        }
    }

    /// Whether this leader must not rely on its lease: another node may be elected at any moment.
    pub fn hands_over(&self) -> bool {
        self.told_to_take_over || self.node.raft.lead_transferee.is_some()
    }

    // ---- proposals ----

    /// Appends an entry; returns its (index, term).
    pub fn propose(&mut self, handle: Handle) -> Result<(u64, u64), Fail> {
        self.need_leader()?;
        if self.node.raft.lead_transferee.is_some() {
            return unavailable("leadership is being transferred");
        }
        self.node.propose(Vec::new(), handle.encode().to_vec())?;
        Ok((self.node.raft.raft_log.last_index(), self.node.raft.term))
    }

    /// Appends a configuration change; without changes: leaves a joint configuration.
    pub fn propose_conf_change(
        &mut self,
        changes: Vec<ConfChangeSingle>,
        explicit: bool,
        context: Vec<u8>,
    ) -> Result<(u64, u64), Fail> {
        self.need_leader()?;
        if self.node.raft.lead_transferee.is_some() {
            return unavailable("leadership is being transferred");
        }
        if self.node.raft.has_pending_conf() {
            return unavailable("an earlier configuration change may not be applied yet");
        }
        let mut change = ConfChangeV2 {
            changes,
            context,
            ..ConfChangeV2::default()
        };
        if explicit {
            change.set_transition(ConfChangeTransition::Explicit);
        }
        validate::decode_conf_change(&change.encode_to_vec())?;
        self.try_conf_change(&change)?;
        self.node.propose_conf_change(Vec::new(), change)?;
        Ok((self.node.raft.raft_log.last_index(), self.node.raft.term))
    }

    // raft-rs accepts any change as a proposal and fails when it is applied.
    fn try_conf_change(&self, change: &ConfChangeV2) -> Result<(), Fail> {
        let mut changer = Changer::new(self.node.raft.prs());
        if change.leave_joint() {
            changer.leave_joint()?;
        } else if let Some(auto_leave) = change.enter_joint() {
            changer.enter_joint(auto_leave, &change.changes)?;
        } else {
            changer.simple(&change.changes)?;
        }
        Ok(())
    }

    pub fn apply_conf_change(&mut self, bytes: &[u8]) -> Result<(), Fail> {
        let change = validate::decode_conf_change(bytes)?;
        self.node.apply_conf_change(&change)?;
        let raft = &mut self.node.raft;
        if raft.state == StateRole::Leader && !raft.prs().conf().voters().contains(raft.id) {
            // raft-rs expects the owner to destroy a leader that is no voter any more, and panics if it goes on.
            let term = raft.term;
            raft.become_follower(term, raft::INVALID_ID);
        }
        self.note_change();
        Ok(())
    }

    // ---- peers ----

    /// `payloads`: what came with the message, in its order; None when payloads are not the owner's concern.
    pub fn step(&mut self, bytes: &[u8], payloads: Option<&[FreEntryRef]>) -> Result<(), Fail> {
        let message = validate::decode_message(bytes)?;
        validate::check_message(&message, &self.node)?;
        if let Some(payloads) = payloads {
            validate::check_payloads(&message, payloads)?;
        }
        let asks_for_vote = [MessageType::MsgRequestVote, MessageType::MsgRequestPreVote];
        if self.quiet_ticks > 0 && asks_for_vote.contains(&message.get_msg_type()) && message.context != CAMPAIGN_TRANSFER {
            return unavailable("cannot vote yet: a leader relies on this node, or did before it was started");
        }
        if self.node.raft.raft_log.last_index() == 0 {
            if asks_for_vote.contains(&message.get_msg_type()) {
                let joins = self.node.raft.prs().conf().voters().ids().len() == 0;
                if joins || message.index > 0 && !self.is_founder {
                    return unavailable("cannot vote: this node has no log, and may have lost one");
                }
                self.founds_with = (message.from, message.term);
            }
            let votes = [MessageType::MsgRequestPreVoteResponse, MessageType::MsgRequestVoteResponse];
            if votes.contains(&message.get_msg_type()) && !message.reject {
                return self.found_with(message);
            }
            // Entries behind others are refused by raft-rs, whose answer the leader needs to find out what to offer.
            let brings_log = match message.get_msg_type() {
                MessageType::MsgAppend => message.index == 0,
                MessageType::MsgSnapshot => true,
                _ => false,
            };
            if brings_log && !self.may_begin_with(&message) {
                return unavailable("this node has no log, and may have lost one: the leader has to take it in anew");
            }
        }
        let may_elect = [MessageType::MsgTimeoutNow, MessageType::MsgRequestPreVoteResponse];
        if may_elect.contains(&message.get_msg_type()) && self.must_not_campaign() {
            return unavailable("cannot take over before log and snapshot are durable and applied");
        }
        let from_leader = [MessageType::MsgAppend, MessageType::MsgHeartbeat, MessageType::MsgSnapshot];
        let led_term = from_leader.contains(&message.get_msg_type()).then_some(message.term);
        let result = self.node.step(message);
        if led_term == Some(self.node.raft.term) && self.node.raft.check_quorum {
            self.quiet_ticks = self.quiet_ticks.max(self.node.raft.election_timeout());
        }
        self.note_change();
        Ok(result?)
    }

    // Whether a node without a log may take this one: all of it is younger than the node's disk, or it does not count on the node.
    fn may_begin_with(&self, message: &Message) -> bool {
        let voters = self.node.raft.prs().conf().voters();
        let is_new = voters.ids().len() > 0 && !voters.contains(self.node.raft.id);
        let learners = &message.get_snapshot().get_metadata().get_conf_state().learners;
        is_new
            || self.is_founder
            || self.founds_with == (message.from, message.term)
            || learners.contains(&self.node.raft.id)
    }

    pub fn transfer_leader(&mut self, to: u64) -> Result<(), Fail> {
        self.need_leader()?;
        if !self.node.raft.prs().conf().voters().contains(to) {
            return Err(Fail::new(Code::NotFound, format!("node {to} is not a voter")));
        }
        self.node.transfer_leader(to);
        Ok(())
    }

    pub fn read_index(&mut self, context: &[u8]) -> Result<(), Fail> {
        if context.is_empty() || context.len() > validate::MAX_READ_CONTEXT_BYTES {
            return invalid(format!(
                "read context of {} bytes, 1 to {} are allowed",
                context.len(),
                validate::MAX_READ_CONTEXT_BYTES
            ));
        }
        if self.leads() && !self.node.raft.commit_to_current_term() {
            return unavailable("no entry of this term is committed yet");
        }
        if self.node.raft.leader_id == 0 {
            return unavailable("no leader is known");
        }
        self.node.read_index(context.to_vec());
        Ok(())
    }

    /// Entries from `first` on, which a Ready wanted; none when they cannot be had now. `previous_term`: of the entry before.
    pub fn provide_entries(&mut self, first: u64, previous_term: u64, entries: Vec<(Meta, Vec<u8>)>) {
        let cannot = entries.is_empty();
        self.node.mut_store().set_fetched(first, previous_term, entries);
        if !cannot && self.leads() {
            let self_id = self.node.raft.id;
            let mut waiting: Vec<u64> = (self.node.raft.prs().iter())
                .filter(|(id, progress)| **id != self_id && progress.next_idx == first)
                .map(|(id, _)| *id)
                .collect();
            waiting.sort_unstable();
            for peer in &waiting {
                self.node.raft.send_append(*peer);
            }
            self.node.mut_store().drop_fetched();
            for peer in &waiting {
                // Asks for what follows, while that is on its way.
                self.node.raft.send_append(*peer);
            }
        }
        self.node.mut_store().drop_fetched();
    }

    pub fn begin_behind(&mut self, index: u64, term: u64) -> Result<(), Fail> {
        self.node.mut_store().begin_behind(index, term)
    }

    pub fn set_at_hand_from(&mut self, index: u64) {
        self.node.mut_store().set_at_hand_from(index);
    }

    /// As compact(), but the entries stay in the owner's log.
    pub fn forget(&mut self, index: u64) -> Result<(), Fail> {
        let applied = self.node.raft.raft_log.applied;
        if index > applied {
            return misuse(format!("cannot forget up to {index}, only {applied} is applied"));
        }
        self.node.mut_store().forget(index)
    }

    pub fn report_unreachable(&mut self, peer: u64) {
        self.node.report_unreachable(peer);
    }

    pub fn report_snapshot(&mut self, peer: u64, delivered: bool) {
        let status = match delivered {
            true => SnapshotStatus::Finish,
            false => SnapshotStatus::Failure,
        };
        self.node.report_snapshot(peer, status);
    }

    // ---- Ready ----

    pub fn has_ready(&self) -> bool {
        !self.released.is_empty() || self.mirror().has_wanted() || self.node.has_ready()
    }

    pub fn take_ready(&mut self) -> Ready {
        let mut raft_ready = self.node.ready();
        let mut ready = Ready {
            number: raft_ready.number(),
            must_persist: raft_ready.must_sync(),
            hard_state: raft_ready.hs().cloned(),
            soft_state: raft_ready.ss().map(|ss| (ss.raft_state, ss.leader_id)),
            entries: indexes(raft_ready.entries()),
            committed: indexes(raft_ready.committed_entries()),
            read_states: raft_ready.take_read_states(),
            messages: std::mem::take(&mut self.released),
            ..Ready::default()
        };
        if !raft_ready.snapshot().is_empty() {
            ready.snapshot = Some(raft_ready.snapshot().get_metadata().clone());
            ready.snapshot_data = raft_ready.snapshot().data.to_vec();
        }
        let now = raft_ready.take_messages();
        let is_answer = |message: &Message| message.get_msg_type() == MessageType::MsgHeartbeatResponse;
        let (answers, persisted) = raft_ready.take_persisted_messages().into_iter().partition(is_answer);

        let store = self.node.mut_store();
        if let Some(snapshot) = &ready.snapshot {
            store.reset(snapshot.index, snapshot.term);
        }
        store.append(raft_ready.entries());
        ready.wanted = store.take_wanted();
        ready.entries_wanted = store.take_wanted_entries();
        self.node.advance_append_async(raft_ready);

        self.told_to_take_over |= now.iter().any(|message| message.get_msg_type() == MessageType::MsgTimeoutNow);
        self.last_number = ready.number;
        self.note_writes(&ready);
        self.route(now, self.vote_number, &mut ready.messages);
        self.route(answers, self.vote_number, &mut ready.messages);
        let newest_write = self.unpersisted.back().map_or(0, |write| write.number);
        self.route(persisted, newest_write, &mut ready.messages);
        ready
    }

    fn note_writes(&mut self, ready: &Ready) {
        if !ready.must_persist {
            if self.unpersisted.is_empty() {
                // Lets raft-rs forget its record of this Ready.
                self.node.on_persist_ready(ready.number);
            }
            return;
        }
        let first_index = match &ready.snapshot {
            Some(snapshot) => snapshot.index,
            None if ready.entries.is_empty() => u64::MAX,
            None => ready.entries.start,
        };
        self.unpersisted.push_back(Write {
            number: ready.number,
            first_index,
        });
        if let Some(hard_state) = &ready.hard_state {
            let vote = (hard_state.term, hard_state.vote);
            if vote != self.given_vote {
                self.given_vote = vote;
                self.vote_number = ready.number;
            }
        }
    }

    // Sends at once when nothing (0) has to be durable before.
    fn route(&mut self, messages: Vec<Message>, until_number: u64, out: &mut Vec<Message>) {
        if messages.is_empty() {
            return;
        }
        if until_number == 0 {
            out.extend(messages);
        } else {
            self.held.push(Held { until_number, messages });
        }
    }

    /// The Ready `number`, and all before it, are durable.
    pub fn on_persist_ready(&mut self, number: u64) -> Result<(), Fail> {
        if number > self.last_number {
            return misuse(format!(
                "Ready {number} cannot be durable, the last one taken is {}",
                self.last_number
            ));
        }
        while self.unpersisted.front().is_some_and(|write| write.number <= number) {
            self.unpersisted.pop_front();
        }
        if self.vote_number <= number {
            self.vote_number = 0;
        }
        // Readys without anything to write are durable as soon as those before them are.
        let upto = self.unpersisted.front().map_or(self.last_number, |write| write.number - 1);
        self.node.on_persist_ready(upto);
        let first_under_way = self.unpersisted.iter().map(|write| write.first_index).min();
        let log = &mut self.node.raft.raft_log;
        log.persisted = log.persisted.min(first_under_way.map_or(u64::MAX, |first| first - 1));
        self.release_held(number);
        self.note_change();
        Ok(())
    }

    fn release_held(&mut self, number: u64) {
        let released = &mut self.released;
        self.held.retain_mut(|held| {
            let wait = held.until_number > number;
            if !wait {
                released.append(&mut held.messages);
            }
            wait
        });
    }

    pub fn advance_applied(&mut self, index: u64) -> Result<(), Fail> {
        let log = &self.node.raft.raft_log;
        let limit = log.committed.min(log.persisted);
        if index < log.applied || index > limit {
            return misuse(format!("applied {index} is outside of [{}, {limit}]", log.applied));
        }
        self.node.advance_apply_to(index);
        Ok(())
    }

    // ---- compaction and snapshots ----

    pub fn compact(&mut self, index: u64) -> Result<(), Fail> {
        let applied = self.node.raft.raft_log.applied;
        if index > applied {
            return misuse(format!("cannot compact to {index}, only {applied} is applied"));
        }
        self.node.mut_store().compact(index)
    }

    /// `data`: the owner's own, small.
    pub fn provide_snapshot(&mut self, index: u64, conf_state: ConfState, data: &[u8]) -> Result<(), Fail> {
        if data.len() > validate::MAX_SNAPSHOT_BYTES {
            return misuse(format!("a snapshot with {} bytes", data.len()));
        }
        validate::check_conf_state(&conf_state)?;
        let applied = self.node.raft.raft_log.applied;
        let term = match self.mirror().term_of(index) {
            Some(term) if index != 0 && index <= applied && !conf_state.voters.is_empty() => term,
            _ => {
                return misuse(format!(
                    "no snapshot can be at {index}: it must lie in [{}, {applied}]",
                    self.mirror().base_index().max(1)
                ))
            }
        };
        let mut snapshot = Snapshot::default();
        snapshot.data = data.to_vec();
        let metadata = snapshot.mut_metadata();
        metadata.index = index;
        metadata.term = term;
        metadata.set_conf_state(conf_state);
        self.node.mut_store().set_snapshot(snapshot);
        Ok(())
    }

    // ---- status ----

    pub fn conf_state(&self) -> ConfState {
        let mut conf_state = self.node.raft.prs().conf().to_conf_state();
        sort(&mut conf_state);
        conf_state
    }

    /// Whether this leader has heard of the peer within the last election timeout or two.
    pub fn is_active(&self, id: u64, progress: &Progress) -> bool {
        const FOR_AN_ANSWER: u64 = 3;
        progress.recent_active || self.heard_of.get(&id).is_some_and(|at| at + FOR_AN_ANSWER >= self.ticks)
    }

    /// Everyone in the configuration, by id. What a peer holds is known only while this node leads.
    pub fn peers(&self) -> Vec<(u64, &Progress, bool)> {
        let tracker = self.node.raft.prs();
        let mut peers: Vec<_> = tracker
            .iter()
            .map(|(id, progress)| (*id, progress, tracker.conf().voters().contains(*id)))
            .collect();
        peers.sort_by_key(|(id, ..)| *id);
        peers
    }
}

/// raft-rs keeps members in the order of its hash tables.
pub fn sort(conf_state: &mut ConfState) {
    conf_state.voters.sort_unstable();
    conf_state.learners.sort_unstable();
    conf_state.voters_outgoing.sort_unstable();
    conf_state.learners_next.sort_unstable();
}

fn indexes(entries: &[Entry]) -> Range<u64> {
    match (entries.first(), entries.last()) {
        (Some(first), Some(last)) => first.index..last.index + 1,
        _ => 0..0,
    }
}

fn check_hard_state(mut hard_state: HardState, applied: u64, mirror: &Mirror) -> Result<HardState, Fail> {
    let last = mirror.last();
    let last_term = mirror.term_of(last).unwrap_or(0);
    let loss = |text: String| Err(Fail::new(Code::DataLoss, text));
    if hard_state.term >= validate::MAX_NUMBER {
        return loss(format!("stored term {} is out of range", hard_state.term));
    }
    if hard_state.term < last_term {
        return loss(format!(
            "stored term {} is older than the last entry's term {last_term}",
            hard_state.term
        ));
    }
    if hard_state.commit > last {
        return loss(format!(
            "entries up to {} were committed, but the log ends at {last}",
            hard_state.commit
        ));
    }
    if applied > last {
        return loss(format!(
            "entries up to {applied} were applied, but the log ends at {last}"
        ));
    }
    if applied < mirror.base_index() {
        return loss(format!(
            "only entries up to {applied} were applied, but the log begins behind {}",
            mirror.base_index()
        ));
    }
    hard_state.commit = hard_state.commit.max(applied).max(mirror.base_index());
    Ok(hard_state)
}

fn config(options: &Options) -> Result<Config, Fail> {
    const MAX_TICKS: usize = 1 << 20;
    if options.election_tick > MAX_TICKS || options.max_inflight > 1 << 16 {
        return invalid("election_tick or max_inflight is absurd");
    }
    let config = Config {
        id: options.id,
        applied: options.applied,
        election_tick: options.election_tick,
        heartbeat_tick: options.heartbeat_tick,
        // A range of one number; see the top of this file.
        min_election_tick: 2 * options.election_tick,
        max_election_tick: 2 * options.election_tick + 1,
        max_size_per_msg: options.max_message_payload_bytes,
        max_committed_size_per_ready: options.max_ready_payload_bytes,
        max_inflight_msgs: options.max_inflight,
        check_quorum: options.check_quorum,
        pre_vote: options.pre_vote,
        // Followers learn of a commit with the next entry or heartbeat. Changes of members are still announced at once.
        skip_bcast_commit: true,
        read_only_option: ReadOnlyOption::Safe,
        ..Config::default()
    };
    config.validate()?;
    Ok(config)
}

fn draw_timeout(rng: &mut SplitMix64, election_tick: usize) -> usize {
    election_tick + (rng.next() % election_tick as u64) as usize
}

/// Steele, Lea, Flood: "Fast splittable pseudorandom number generators". Good enough to break ties.
struct SplitMix64(u64);

impl SplitMix64 {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}
