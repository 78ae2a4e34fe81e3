//! Goal: no bytes from a peer make the engine panic, in whatever state it is.
//! Method: four nodes on a network that delays, drops, repeats, damages and invents messages, while their owners persist late,
//! compact, change the configuration and send snapshots. A panic fails the test. Replay: FULMAR_SEED=<seed> FULMAR_ROUNDS=1.
//! Agreement is not checked here: a damaged message that looks right may well break it.

use std::collections::VecDeque;

use fulmar_raft_engine::engine::{Engine, Options, Stored};
use fulmar_raft_engine::mirror::{Handle, Kind, Meta};
use prost::Message as _;
use raft::eraftpb::{ConfChangeSingle, ConfState, Entry, Message, MessageType, Snapshot, SnapshotMetadata};

struct Dice(u64);

impl Dice {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn below(&mut self, n: u64) -> u64 {
        self.next() % n
    }

    fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }
}

struct Node {
    engine: Engine,
    unpersisted: VecDeque<u64>,
    snapshot: Option<u64>,
    apply: VecDeque<(u64, Option<Vec<u8>>)>,
}

fn open(id: u64, seed: u64) -> Node {
    let options = Options {
        id,
        election_seed: seed,
        applied: 0,
        max_message_payload_bytes: 200,
        max_ready_payload_bytes: 500,
        election_tick: 5,
        heartbeat_tick: 1,
        max_inflight: 4,
        check_quorum: seed % 3 != 0,
        pre_vote: seed % 2 == 0,
        quiet_ticks: 0,
        log_level: 4,
    };
    let stored = Stored {
        conf_state: ConfState::from((vec![1, 2, 3], vec![])),
        ..Stored::default()
    };
    Node {
        engine: Engine::open(&options, stored, std::iter::empty()).unwrap(),
        unpersisted: VecDeque::new(),
        snapshot: None,
        apply: VecDeque::new(),
    }
}

fn owner_work(node: &mut Node, dice: &mut Dice, network: &mut Vec<Vec<u8>>) {
    if node.engine.has_ready() {
        let ready = node.engine.take_ready();
        network.extend(ready.messages.iter().map(|m| m.encode_to_vec()));
        if let Some(snapshot) = &ready.snapshot {
            node.snapshot = Some(snapshot.index);
            node.apply.clear();
        }
        if ready.must_persist {
            node.unpersisted.push_back(ready.number);
        }
        for index in ready.committed.clone() {
            let mirror = node.engine.mirror();
            let change =
                (mirror.meta(index).unwrap().kind == Kind::ConfChange).then(|| mirror.conf_change(index).to_vec());
            node.apply.push_back((index, change));
        }
        for wanted in ready.wanted {
            let applied = node.engine.node().raft.raft_log.applied;
            let conf_state = node.engine.conf_state();
            if dice.chance(50) && !conf_state.voters.is_empty() {
                let _ = node.engine.provide_snapshot(applied, conf_state, &[]);
            } else if dice.chance(50) {
                node.engine.report_snapshot(wanted.peer, false);
            }
        }
    }
    while dice.chance(60) {
        let Some(number) = node.unpersisted.pop_front() else {
            break;
        };
        node.engine.on_persist_ready(number).unwrap();
        if node.unpersisted.is_empty() {
            if let Some(index) = node.snapshot.take() {
                let _ = node.engine.advance_applied(index);
            }
        }
    }
    while dice.chance(80) {
        let Some((index, change)) = node.apply.pop_front() else {
            break;
        };
        if let Some(bytes) = change {
            let _ = node.engine.apply_conf_change(&bytes);
        }
        let _ = node.engine.advance_applied(index);
    }
}

fn owner_wish(node: &mut Node, dice: &mut Dice) {
    let applied = node.engine.node().raft.raft_log.applied;
    let peer = 1 + dice.below(4);
    match dice.below(40) {
        0 => drop(node.engine.campaign()),
        1 => drop(node.engine.compact(applied.saturating_sub(dice.below(5)))),
        2 => drop(node.engine.transfer_leader(peer)),
        3 => drop(node.engine.read_index(&dice.next().to_le_bytes())),
        4 => node.engine.report_unreachable(peer),
        5 => node.engine.report_snapshot(peer, dice.chance(50)),
        6 if dice.chance(30) => {
            let changes = (0..dice.below(3))
                .map(|_| ConfChangeSingle {
                    change_type: dice.below(3) as i32,
                    node_id: 1 + dice.below(4),
                })
                .collect();
            let _ = node.engine.propose_conf_change(changes, dice.chance(20), vec![]);
        }
        7..=9 => node.engine.tick(),
        _ => {
            let handle = Handle {
                payload_bytes: dice.below(100) as u32,
                payload_crc: 7,
                extra: 9,
            };
            let _ = node.engine.propose(handle);
        }
    }
}

fn number(dice: &mut Dice, near: u64) -> u64 {
    match dice.below(10) {
        0 => 0,
        1 => u64::MAX - dice.below(3),
        2 => dice.next(),
        3 => (1 << 62) - dice.below(3),
        _ => near.saturating_add(dice.below(9)).saturating_sub(4),
    }
}

fn entry(dice: &mut Dice, term: u64, index: u64) -> Entry {
    let data = match dice.below(4) {
        0 => vec![],
        1 => vec![1; dice.below(20) as usize],
        _ => vec![1; 16],
    };
    Entry {
        entry_type: dice.below(4) as i32 % 3,
        term,
        index,
        data,
        ..Entry::default()
    }
}

fn some_ids(dice: &mut Dice) -> Vec<u64> {
    (0..dice.below(4)).map(|_| dice.below(5)).collect()
}

fn some_snapshot(dice: &mut Dice, near: &Message) -> Snapshot {
    let conf_state = ConfState {
        voters: some_ids(dice),
        learners: some_ids(dice),
        voters_outgoing: if dice.chance(30) { some_ids(dice) } else { vec![] },
        learners_next: if dice.chance(20) { some_ids(dice) } else { vec![] },
        auto_leave: dice.chance(30),
    };
    Snapshot {
        data: vec![],
        metadata: Some(SnapshotMetadata {
            conf_state: Some(conf_state),
            index: number(dice, near.index.saturating_add(3)),
            term: number(dice, near.term),
        }),
    }
}

fn damage(dice: &mut Dice, message: &mut Message) {
    match dice.below(14) {
        0 => message.msg_type = dice.below(20) as i32,
        1 => message.from = dice.below(5),
        2 => message.term = number(dice, message.term),
        3 => message.log_term = number(dice, message.log_term),
        4 => message.index = number(dice, message.index),
        5 => message.commit = number(dice, message.commit),
        6 => message.commit_term = number(dice, message.commit_term),
        7 => message.reject_hint = number(dice, message.reject_hint),
        8 => message.reject = !message.reject,
        9 => message.context = b"CampaignTransfer".to_vec(),
        10 => message.snapshot = Some(some_snapshot(dice, message)),
        11 => message.to = 1 + dice.below(4),
        12 => {
            let index = message.index.wrapping_add(1 + message.entries.len() as u64);
            let term = number(dice, message.term).min(message.term.max(1));
            message.entries.push(entry(dice, term, index));
        }
        _ => {
            message.entries.pop();
        }
    }
}

fn storm(seed: u64) -> u64 {
    let mut dice = Dice(seed | 1);
    // Node 4 is no member at first.
    let mut nodes: Vec<Node> = (1..=4).map(|id| open(id, seed + id)).collect();
    let mut network: Vec<Vec<u8>> = Vec::new();
    let mut committed = 0;
    let hostile = seed % 4 != 0;
    for _ in 0..3000 {
        let at = dice.below(4) as usize;
        match dice.below(10) {
            0 => nodes[at].engine.tick(),
            1 => owner_wish(&mut nodes[at], &mut dice),
            2..=4 => owner_work(&mut nodes[at], &mut dice, &mut network),
            _ if network.is_empty() => {}
            _ => {
                let pick = dice.below(network.len() as u64) as usize;
                let mut bytes = if dice.chance(10) {
                    network[pick].clone()
                } else {
                    network.swap_remove(pick)
                };
                let mut message = Message::decode(bytes.as_slice()).unwrap();
                if hostile && dice.chance(15) {
                    for _ in 0..1 + dice.below(3) {
                        damage(&mut dice, &mut message);
                    }
                    bytes = message.encode_to_vec();
                }
                if hostile && dice.chance(5) && !bytes.is_empty() {
                    let byte = dice.below(bytes.len() as u64) as usize;
                    bytes[byte] ^= 1 << dice.below(8);
                }
                let to = (message.to as usize).clamp(1, 4) - 1;
                let result = nodes[to].engine.step(&bytes, None);
                if !hostile {
                    let harmless = result
                        .as_ref()
                        .map_or_else(|fail| fail.code != fulmar_raft_engine::fail::Code::Invalid, |()| true);
                    assert!(harmless, "an honest message was refused: {result:?}");
                }
            }
        }
        committed = committed.max(nodes[at].engine.node().raft.raft_log.committed);
    }
    committed
}

#[test]
fn no_message_makes_the_engine_panic() {
    let from: u64 = std::env::var("FULMAR_SEED").map_or(1, |seed| seed.parse().unwrap());
    let count = std::env::var("FULMAR_ROUNDS").map_or(1000, |n| n.parse().unwrap());
    let mut committed = 0;
    for seed in from..from + count {
        println!("FULMAR_SEED={seed}");
        committed += storm(seed);
    }
    // The storm must leave room for life, or it would test nothing but refusals.
    assert!(
        count == 1 || committed > 20 * count,
        "only {committed} entries committed"
    );
}

#[test]
fn a_candidate_ignores_a_late_vote_and_refuses_one_that_it_has_not_asked_for() {
    let to_node_1 = |kind: MessageType, term, entries| {
        let message = Message {
            msg_type: kind as i32,
            from: 2,
            to: 1,
            term,
            entries,
            ..Message::default()
        };
        message.encode_to_vec()
    };
    let vote = |term| to_node_1(MessageType::MsgRequestVoteResponse, term, vec![]);
    let first = Entry {
        term: 1,
        index: 1,
        ..Entry::default()
    };

    // An odd seed goes without pre-vote. The node campaigns before its only entry is durable.
    let mut engine = open(1, 1).engine;
    for (kind, entries) in [(MessageType::MsgRequestVote, vec![]), (MessageType::MsgAppend, vec![first])] {
        engine.step(&to_node_1(kind, 1, entries), None).unwrap();
    }
    engine.campaign().unwrap();
    assert_eq!(engine.node().raft.term, 2);

    engine.step(&vote(1), None).unwrap();
    assert!(engine.step(&vote(2), None).is_err());
    assert_eq!(engine.node().raft.state, raft::StateRole::Candidate);
}

#[test]
fn random_bytes_are_refused() {
    let mut dice = Dice(0x5eed);
    let mut node = open(1, 1);
    for _ in 0..20_000 {
        let bytes: Vec<u8> = (0..dice.below(64)).map(|_| dice.next() as u8).collect();
        let _ = node.engine.step(&bytes, None);
    }
    assert!(node.engine.step(&[0xff; 8], None).is_err());
    assert!(node.engine.step(&vec![0; 2 << 20], None).is_err());
}

#[test]
fn a_stored_log_with_a_gap_is_refused() {
    let options = Options {
        id: 1,
        election_seed: 1,
        applied: 0,
        max_message_payload_bytes: 100,
        max_ready_payload_bytes: 100,
        election_tick: 10,
        heartbeat_tick: 1,
        max_inflight: 4,
        check_quorum: true,
        pre_vote: true,
        quiet_ticks: 0,
        log_level: 0,
    };
    let mut stored = Stored {
        conf_state: ConfState::from((vec![1], vec![])),
        ..Stored::default()
    };
    stored.hard_state.term = 3;
    let meta = |term| Meta {
        term,
        handle: Handle::default(),
        kind: Kind::Payload,
    };
    let open =
        |entries: Vec<(u64, Meta, Vec<u8>)>| Engine::open(&options, stored.clone(), entries.into_iter()).map(|_| ());

    assert!(open(vec![(1, meta(1), vec![]), (2, meta(3), vec![])]).is_ok());
    assert!(open(vec![(1, meta(1), vec![]), (3, meta(1), vec![])]).is_err());
    assert!(open(vec![(1, meta(2), vec![]), (2, meta(1), vec![])]).is_err());
    assert!(open(vec![(1, meta(4), vec![])]).is_err());
    assert!(open(vec![(2, meta(1), vec![])]).is_err());
}
