"""Names that earlier releases of this package offered. `aliases` makes them work, and `rules` has those of rules."""

from raftframe.deprecated.aliases import Deprecations, install

TABLE = Deprecations(
    modules={
        "raftframe.receipts": "raftframe.completions",
        "raftframe.run": "raftframe.chunked",
        "raftframe.states.rules.belonging": "raftframe.states.rules.configuration",
        "raftframe.states.rules.canvassing": "raftframe.states.rules.prevote",
        "raftframe.states.rules.commitment": "raftframe.states.rules.commit",
        "raftframe.states.rules.deferring": "raftframe.states.rules.async_storage",
        "raftframe.states.rules.feeding": "raftframe.states.rules.snapshot_transfer",
        "raftframe.states.rules.handover": "raftframe.states.rules.leadership_transfer",
        "raftframe.states.rules.loyalty": "raftframe.states.rules.leader_stickiness",
        "raftframe.states.rules.reading": "raftframe.states.rules.linearizable_reads",
        "raftframe.states.rules.remembering": "raftframe.states.rules.client_sessions",
        "raftframe.states.rules.snapshotting": "raftframe.states.rules.snapshots",
        "raftframe.states.rules.storing": "raftframe.states.rules.persistence",
        "raftframe.states.rules.tenure": "raftframe.states.rules.check_quorum",
        "raftframe.states.turn": "raftframe.states.pending_step",
    },
    names={
        "raftframe": {"Step": "raftframe:StepResult"},
        "raftframe.api": {
            "ComesInParts": "raftframe.api:SupportsChunkedState",
            "ReadsOnly": "raftframe.api:SupportsReadOnlyOperations",
        },
        "raftframe.api.app": {
            "ComesInParts": "raftframe.api.app:SupportsChunkedState",
            "ReadsOnly": "raftframe.api.app:SupportsReadOnlyOperations",
        },
        "raftframe.api.monitor": {"SharesSteps": "raftframe.api.monitor:SupportsBatchedSteps"},
        "raftframe.client": {"nothing_is_repeatable": "raftframe.deprecated.leftovers:nothing_is_repeatable"},
        "raftframe.client.client": {
            "nothing_is_repeatable": "raftframe.deprecated.leftovers:nothing_is_repeatable",
            "everything_is_repeatable": "raftframe.deprecated.leftovers:everything_is_repeatable",
        },
        "raftframe.client.requests": {
            "Standing": "raftframe.client.requests:StatusResponse",
            "StatusAsked": "raftframe.client.requests:StatusRequest",
        },
        "raftframe.clusters.gates": {
            "OnApply": "raftframe.clusters.pause_points:OnApply",
            "OnCommit": "raftframe.clusters.pause_points:OnCommit",
            "OnMark": "raftframe.clusters.pause_points:OnMark",
            "OnRole": "raftframe.clusters.pause_points:OnRole",
            "Scope": "raftframe.clusters.pause_points:Scope",
            "When": "raftframe.clusters.pause_points:OnCondition",
        },
        "raftframe.comms.frames": {
            "Drop": "raftframe.comms.frames:DropReason",
            "Kind": "raftframe.comms.frames:FrameKind",
        },
        "raftframe.comms.memory": {
            "Envelope": "raftframe.comms.memory:WireMessage",
            "Moment": "raftframe.comms.memory:MessageStage",
            "Verdict": "raftframe.comms.memory:FixedDecision",
        },
        "raftframe.effects": {
            "ApplyLater": "raftframe.effects:DeferredApply",
            "Send": "raftframe.effects:SendMessage",
            "StoreLater": "raftframe.effects:DeferredWrite",
        },
        "raftframe.entries": {"Index": "raftframe.ids:Index", "ServerId": "raftframe.ids:ServerId"},
        "raftframe.membership": {
            "Transition": "raftframe.membership:ChangeStyle",
            "changed": "raftframe.membership:configuration_after_change",
            "left": "raftframe.membership:configuration_after_joint",
        },
        "raftframe.protocol": {"Step": "raftframe.protocol:StepResult"},
        "raftframe.receipts": {
            "Applied": "raftframe.completions:ApplyCompleted",
            "Stored": "raftframe.completions:StorageCompleted",
        },
        "raftframe.run": {"Run": "raftframe.chunked:ChunkedEntries"},
        "raftframe.server_state": {
            "Arriving": "raftframe.server_state:IncomingSnapshot",
            "AwaitedRead": "raftframe.server_state:PendingRead",
            "WaitingOperator": "raftframe.server_state:PendingReconfiguration",
        },
        "raftframe.states.rules.applying": {"Applying": "raftframe.states.rules.applying:LogApplication"},
        "raftframe.states.rules.belonging": {"Belonging": "raftframe.states.rules.configuration:ConfigurationRules"},
        "raftframe.states.rules.canvassing": {"Canvassing": "raftframe.states.rules.prevote:PreVoting"},
        "raftframe.states.rules.commitment": {"leading": "raftframe.states.rules.commit:leader_data"},
        "raftframe.states.rules.deferring": {
            "Deferring": "raftframe.states.rules.async_storage:AsyncStorage",
            "UNPROMISING": "raftframe.states.rules.async_storage:MAY_PRECEDE_SYNC",
        },
        "raftframe.states.rules.feeding": {"Feeding": "raftframe.states.rules.snapshot_transfer:SnapshotTransfer"},
        "raftframe.states.rules.flow": {"last_at_or_before": "raftframe.states.rules.flow:last_index_up_to_term"},
        "raftframe.states.rules.handover": {
            "Handover": "raftframe.states.rules.leadership_transfer:LeadershipTransfer"
        },
        "raftframe.states.rules.leases": {"Leasing": "raftframe.states.rules.leases:LeaseReads"},
        "raftframe.states.rules.loyalty": {"Loyalty": "raftframe.states.rules.leader_stickiness:LeaderStickiness"},
        "raftframe.states.rules.reading": {
            "FollowerReading": "raftframe.states.rules.linearizable_reads:FollowerReads",
            "LeaderReading": "raftframe.states.rules.linearizable_reads:LeaderReads",
            "Reading": "raftframe.states.rules.linearizable_reads:LinearizableReads",
        },
        "raftframe.states.rules.remembering": {
            "Ledger": "raftframe.states.rules.client_sessions:AppliedState",
            "Remembering": "raftframe.states.rules.client_sessions:ClientSessions",
        },
        "raftframe.states.rules.snapshotting": {
            "Installing": "raftframe.states.rules.snapshots:SnapshotInstallation",
            "Snapshotting": "raftframe.states.rules.snapshots:SnapshotRules",
        },
        "raftframe.states.rules.storing": {"Storing": "raftframe.states.rules.persistence:Persistence"},
        "raftframe.states.rules.tenure": {"Tenure": "raftframe.states.rules.check_quorum:CheckQuorum"},
        "raftframe.states.turn": {"Turn": "raftframe.states.pending_step:PendingStep"},
        "raftframe.storage.faulty": {
            "Full": "raftframe.storage.faulty:FullDisk",
            "Slow": "raftframe.storage.faulty:SlowDisk",
        },
    },
    attributes={
        "raftframe.client.port:PortStats": {"cut_off": "disconnected", "turned_away": "rejected"},
        "raftframe.clusters.pause_points:Pause": {"why": "reason"},
        "raftframe.clusters.pause_points:PausePoint": {"where": "trigger"},
        "raftframe.comms.udp:UDPComms": {
            "boot": "incarnation",
            "boot_of": "incarnation_of",
            "waiting_bytes": "buffered_bytes",
        },
        "raftframe.marks:Mark": {
            "FEEDS_ENTRIES_AGAIN": "RESUMED_ENTRIES",
            "IGNORED_RECEIPT": "IGNORED_COMPLETION",
            "STAYED_LOYAL": "STUCK_TO_LEADER",
        },
        "raftframe.server:Server": {"ask": "submit_with_callback"},
        "raftframe.server_state:FollowerData": {"arriving": "incoming_snapshot"},
        "raftframe.server_state:LeaderData": {"having": "with_progress", "waiting": "pending_reconfiguration"},
        "raftframe.sessions:Sessions": {"having": "with_answer"},
        "raftframe.states.pending_step:PendingStep": {
            "applying": "add_applied",
            "changing": "change",
            "marked": "mark",
            "replying": "reply",
            "sending": "send",
            "starting": "start_timer",
            "stopping": "stop_timer",
            "storing": "store",
        },
        "raftframe.states.state_map:Cause": {"CANVASS": "PRE_VOTE"},
    },
    keywords={
        "raftframe.server:Server.submit_with_callback": {"told": "on_outcome"},
        "raftframe.clusters.pausing:PausingCluster.pause_on": {"where": "trigger"},
        "raftframe.clusters.processes:ProcessCluster.pause_on": {"where": "trigger"},
        "raftframe.server_state:FollowerData.__init__": {"arriving": "incoming_snapshot"},
        "raftframe.server_state:LeaderData.__init__": {"waiting": "pending_reconfiguration"},
    },
    adapters={
        "raftframe.options:Options.__init__": "raftframe.deprecated.leftovers:with_old_order",
        "raftframe.comms.wire:Codec.__init__": "raftframe.deprecated.leftovers:with_largest_operation",
        "raftframe.marks": "raftframe.deprecated.leftovers:accept_old_marks",
        "raftframe.states.state_map": "raftframe.deprecated.rules:link_all",
    },
)

install(TABLE)
