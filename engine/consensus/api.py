"""This is the interface of Raft and the coordination store for nodes and their command line."""

from typing import TYPE_CHECKING

from ..lazy import interface

if TYPE_CHECKING:
    from .coordination.cluster_settings import (
        ClusterSettings,
        replicas_of,
        validate_setting,
        webhook_url,
        with_defaults,
    )
    from .coordination.configuration import ClusterConfiguration, Configuration
    from .coordination.copied_store import CopiedStore, read_copy
    from .coordination.etcd import EtcdStore
    from .coordination.etcd_gateway import Login, check_url
    from .coordination.group_placement import balanced_layout
    from .coordination.groups import (
        Group,
        GroupRecords,
        KnownGroups,
        member_name,
        no_such_group,
        node_of_member,
    )
    from .coordination.lease_keeper import RenewedLease
    from .coordination.membership import Member, Membership, MemberState, Presence
    from .coordination.mirror import Mirror
    from .coordination.mirror_thread import MirrorThread
    from .coordination.moves import begin_move, end_move, move_in_progress
    from .coordination.outline import HOME_NAME, OUTLINE_NAME, GroupOutline, Outline, group_in, home_in
    from .coordination.ownership import claim, owner
    from .coordination.raft_store import RaftStore
    from .coordination.store import Delete, Store, Transaction
    from .coordination.watchable_keyspace import WatchableKeySpace
    from .raft import membership
    from .raft.disk_log import DiskLog
    from .raft.driver import Status
    from .raft.membership import Change, ChangeKind, Malformed
    from .raft.membership import Membership as RaftMembership
    from .raft.messages import Persisted
    from .raft.node import Node, replay_log
    from .raft.state import Settings
else:
    __getattr__ = interface(__name__)
