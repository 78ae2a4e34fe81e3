//! The structs of `include/fulmar_raft_engine.h`; that header is the documentation.

use std::mem::size_of;

use crate::mirror::{Handle, SnapshotWanted};

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreBytes {
    pub data: *const u8,
    pub size: usize,
}

impl Default for FreBytes {
    fn default() -> FreBytes {
        FreBytes::of(&[])
    }
}

impl FreBytes {
    pub fn of(bytes: &[u8]) -> FreBytes {
        FreBytes {
            data: bytes.as_ptr(),
            size: bytes.len(),
        }
    }

    pub(crate) unsafe fn get<'a>(self) -> &'a [u8] {
        unsafe { slice(self.data, self.size) }
    }
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreIds {
    pub data: *const u64,
    pub size: usize,
}

impl Default for FreIds {
    fn default() -> FreIds {
        FreIds::of(&[])
    }
}

impl FreIds {
    pub fn of(ids: &[u64]) -> FreIds {
        FreIds {
            data: ids.as_ptr(),
            size: ids.len(),
        }
    }
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreEntry {
    pub index: u64,
    pub term: u64,
    pub handle: Handle,
    pub conf_change: FreBytes,
    pub kind: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreEntryRef {
    pub index: u64,
    pub term: u64,
    pub kind: u32,
    pub payload_bytes: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreMessage {
    pub to: u64,
    pub bytes: FreBytes,
    pub entries: *const FreEntryRef,
    pub entries_size: usize,
    pub snapshot_index: u64,
    pub msg_type: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct FreHardState {
    pub term: u64,
    pub vote: u64,
    pub commit: u64,
}

#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct FreConfState {
    pub voters: FreIds,
    pub learners: FreIds,
    pub voters_outgoing: FreIds,
    pub learners_next: FreIds,
    pub auto_leave: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreReadState {
    pub index: u64,
    pub context: FreBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreReady {
    pub number: u64,
    pub must_persist: u32,
    pub has_hard_state: u32,
    pub has_soft_state: u32,
    pub has_snapshot: u32,
    pub hard_state: FreHardState,
    pub leader: u64,
    pub role: u32,
    pub reserved: u32,
    pub snapshot_index: u64,
    pub snapshot_term: u64,
    pub snapshot_conf_state: FreConfState,
    pub snapshot_data: FreBytes,
    pub entries: *const FreEntry,
    pub entries_size: usize,
    pub messages: *const FreMessage,
    pub messages_size: usize,
    pub committed: *const FreEntry,
    pub committed_size: usize,
    pub read_states: *const FreReadState,
    pub read_states_size: usize,
    pub snapshots_wanted: *const SnapshotWanted,
    pub snapshots_wanted_size: usize,
    pub entries_wanted: FreIds,
}

impl Default for FreReady {
    fn default() -> FreReady {
        FreReady {
            number: 0,
            must_persist: 0,
            has_hard_state: 0,
            has_soft_state: 0,
            has_snapshot: 0,
            hard_state: FreHardState::default(),
            leader: 0,
            role: 0,
            reserved: 0,
            snapshot_index: 0,
            snapshot_term: 0,
            snapshot_conf_state: FreConfState::default(),
            snapshot_data: FreBytes::default(),
            entries: std::ptr::null(),
            entries_size: 0,
            messages: std::ptr::null(),
            messages_size: 0,
            committed: std::ptr::null(),
            committed_size: 0,
            read_states: std::ptr::null(),
            read_states_size: 0,
            snapshots_wanted: std::ptr::null(),
            snapshots_wanted_size: 0,
            entries_wanted: FreIds::default(),
        }
    }
}

#[derive(Clone, Copy, Default)]
#[repr(C)]
pub struct FreStatus {
    pub term: u64,
    pub vote: u64,
    pub leader: u64,
    pub first_index: u64,
    pub last_index: u64,
    pub persisted: u64,
    pub committed: u64,
    pub applied: u64,
    pub role: u32,
    pub hands_over: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FrePeer {
    pub id: u64,
    pub matched: u64,
    pub next: u64,
    pub pending_snapshot: u64,
    pub state: u32,
    pub voter: u8,
    pub recently_active: u8,
    pub reserved: [u8; 2],
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreConfChangeItem {
    pub node: u64,
    pub change_type: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreConfChange {
    pub items: *const FreConfChangeItem,
    pub items_size: usize,
    pub context: FreBytes,
    pub explicit_leave: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreLogLine {
    pub level: u32,
    pub reserved: u32,
    pub text: FreBytes,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreOptions {
    pub id: u64,
    pub election_seed: u64,
    pub applied: u64,
    pub max_message_payload_bytes: u64,
    pub max_ready_payload_bytes: u64,
    pub election_tick: u32,
    pub heartbeat_tick: u32,
    pub max_inflight: u32,
    pub check_quorum: u32,
    pub pre_vote: u32,
    pub log_level: u32,
    pub quiet_ticks: u32,
    pub reserved: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub struct FreStored {
    pub hard_state: FreHardState,
    pub conf_state: FreConfState,
    pub compacted_index: u64,
    pub compacted_term: u64,
    pub entries: *const FreEntry,
    pub entries_size: usize,
}

// raft_core.cc asserts the same numbers.
const _: () = {
    assert!(size_of::<FreEntry>() == 56);
    assert!(size_of::<FreEntryRef>() == 24);
    assert!(size_of::<FreMessage>() == 56);
    assert!(size_of::<FreConfState>() == 72);
    assert!(size_of::<FreReady>() == 264);
    assert!(size_of::<FreStatus>() == 72);
    assert!(size_of::<FrePeer>() == 40);
    assert!(size_of::<FreConfChange>() == 40);
    assert!(size_of::<FreLogLine>() == 24);
    assert!(size_of::<FreOptions>() == 72);
    assert!(size_of::<FreStored>() == 128);
};

pub(crate) unsafe fn slice<'a, T>(data: *const T, size: usize) -> &'a [T] {
    unsafe {
        match size {
            0 => &[],
            _ => std::slice::from_raw_parts(data, size),
        }
    }
}
