//! The cluster version that introduced each protobuf field and enum value of a log entry. This table alone determines
//! the minimum cluster version at which an entry may be proposed. Every addition to a message in `proto/` that an entry
//! can contain needs an item here, which a test enforces.
//!
//! A row has a version, a message or enum name, and the items that the version added. An item is `name=number`,
//! followed by `:TYPE` if the field's contents must be inspected too.

use crate::state::Version;

const V0_1: Version = Version::OLDEST;
const V0_2: Version = Version::V0_2;

#[rustfmt::skip]
pub(super) const FIELD_VERSIONS: &[(Version, &str, &str)] = &[
    (V0_1, "InternalRaftRequest", "\
        header=100:RequestHeader put=4:PutRequest delete_range=5:DeleteRangeRequest txn=6:TxnRequest \
        compaction=7:CompactionRequest lease_grant=8:LeaseGrantRequest lease_revoke=9:LeaseRevokeRequest \
        lease_checkpoint=11:InternalLeaseCheckpointRequest auth_enable=1000:AuthEnableRequest \
        auth_disable=1011:AuthDisableRequest authenticate=1012:InternalAuthenticateRequest \
        auth_user_add=1100:AuthUserAddRequest auth_user_delete=1101:AuthUserDeleteRequest \
        auth_user_change_password=1103:AuthUserChangePasswordRequest \
        auth_user_grant_role=1104:AuthUserGrantRoleRequest auth_user_revoke_role=1105:AuthUserRevokeRoleRequest \
        auth_role_add=1200:AuthRoleAddRequest auth_role_delete=1201:AuthRoleDeleteRequest \
        auth_role_grant_permission=1203:AuthRoleGrantPermissionRequest \
        auth_role_revoke_permission=1204:AuthRoleRevokePermissionRequest \
        token_refresh=2000:InternalTokenRefreshRequest token_expire=2001:InternalTokenExpireRequest \
        lease_renew=2002:LeaseKeepAliveRequest lease_expire=2003:InternalLeaseExpireRequest \
        member=2010:InternalMemberRequest"),
    (V0_1, "RequestHeader", "\
        ID=1 username=2 auth_revision=3 simple_token=10:SimpleToken jwt_epoch=11 certificate=12 internal=13"),
    (V0_1, "PutRequest", "key=1 value=2 lease=3 prev_kv=4 ignore_value=5 ignore_lease=6"),
    (V0_1, "DeleteRangeRequest", "key=1 range_end=2 prev_kv=3"),
    (V0_1, "TxnRequest", "compare=1:Compare success=2:RequestOp failure=3:RequestOp"),
    (V0_1, "CompactionRequest", "revision=1 physical=2"),
    (V0_1, "LeaseGrantRequest", "TTL=1 ID=2"),
    (V0_1, "LeaseRevokeRequest", "ID=1"),
    (V0_1, "InternalLeaseCheckpointRequest", "checkpoints=1:LeaseCheckpoint"),
    (V0_1, "AuthEnableRequest", ""),
    (V0_1, "AuthDisableRequest", ""),
    (V0_1, "InternalAuthenticateRequest", "\
        name=1 prefix_hash=10 epoch=11 kind=12:TokenKind tokens_per_user_max=13 tokens_total_max=14"),
    (V0_1, "AuthUserAddRequest", "name=1 password=2 options=3:UserAddOptions hashedPassword=4"),
    (V0_1, "AuthUserDeleteRequest", "name=1"),
    (V0_1, "AuthUserChangePasswordRequest", "name=1 password=2 hashedPassword=3"),
    (V0_1, "AuthUserGrantRoleRequest", "user=1 role=2"),
    (V0_1, "AuthUserRevokeRoleRequest", "name=1 role=2"),
    (V0_1, "AuthRoleAddRequest", "name=1"),
    (V0_1, "AuthRoleDeleteRequest", "role=1"),
    (V0_1, "AuthRoleGrantPermissionRequest", "name=1 perm=2:Permission"),
    (V0_1, "AuthRoleRevokePermissionRequest", "role=1 key=2 range_end=3"),
    (V0_1, "InternalTokenRefreshRequest", "tokens=1:TokenKey"),
    (V0_1, "InternalTokenExpireRequest", "tokens=1:DueToken"),
    (V0_1, "LeaseKeepAliveRequest", "ID=1"),
    (V0_1, "InternalLeaseExpireRequest", "ID=1 renewed_index=2"),
    (V0_1, "InternalMemberRequest", "\
        publish=1:MemberPublish add=2:MemberAdd remove=3 update=4:MemberUpdate promote=5 alarm=6:MemberAlarm"),
    (V0_1, "SimpleToken", "prefix_hash=1 index=2 epoch=3"),
    (V0_1, "Compare", "\
        result=1:CompareResult target=2:CompareTarget key=3 version=4 create_revision=5 mod_revision=6 value=7 lease=8 \
        range_end=64"),
    (V0_1, "RequestOp", "\
        request_range=1:RangeRequest request_put=2:PutRequest request_delete_range=3:DeleteRangeRequest \
        request_txn=4:TxnRequest"),
    (V0_1, "LeaseCheckpoint", "ID=1 remaining_TTL=2"),
    (V0_1, "TokenKind", "TOKEN_KIND_SIMPLE=0 TOKEN_KIND_JWT=1"),
    (V0_1, "UserAddOptions", "no_password=1"),
    (V0_1, "Permission", "permType=1:Type key=2 range_end=3"),
    (V0_1, "TokenKey", "prefix_hash=1 index=2"),
    (V0_1, "DueToken", "key=1:TokenKey refresh_count=2"),
    (V0_1, "MemberPublish", "ID=1 name=2 client_urls=3"),
    (V0_1, "MemberAdd", "ID=1 peer_urls=2 is_learner=3"),
    (V0_1, "MemberUpdate", "ID=1 peer_urls=2"),
    (V0_1, "MemberAlarm", "ID=1 alarm=2:AlarmType active=3"),
    (V0_1, "CompareResult", "EQUAL=0 GREATER=1 LESS=2 NOT_EQUAL=3"),
    (V0_1, "CompareTarget", "VERSION=0 CREATE=1 MOD=2 VALUE=3 LEASE=4"),
    (V0_1, "RangeRequest", "\
        key=1 range_end=2 limit=3 revision=4 sort_order=5:SortOrder sort_target=6:SortTarget serializable=7 \
        keys_only=8 count_only=9 min_mod_revision=10 max_mod_revision=11 min_create_revision=12 max_create_revision=13"),
    (V0_1, "Type", "READ=0 WRITE=1 READWRITE=2"),
    (V0_1, "AlarmType", "NONE=0 NOSPACE=1 CORRUPT=2"),
    (V0_1, "SortOrder", "NONE=0 ASCEND=1 DESCEND=2"),
    (V0_1, "SortTarget", "KEY=0 VERSION=1 CREATE=2 MOD=3 VALUE=4"),
    (V0_2, "InternalRaftRequest", "cluster_version_set=1300:ClusterVersionSetRequest v2=2020:InternalV2Request"),
    (V0_2, "ClusterVersionSetRequest", "ver=1"),
    (V0_2, "InternalV2Request", "\
        login=1:V2Login certificate=2 unverified=3 decided=4 write=10:V2Write expire=11 enable=12 \
        put_user=13:V2PutUser delete_user=14 put_role=15:V2PutRole delete_role=16 store=17:V2Store"),
    (V0_2, "V2Login", "user=1 password_index=2"),
    (V0_2, "V2Write", "\
        method=1:V2Method path=2 value=3 directory=4 recursive=5 expires=6 refresh=7 previous_exists=8 \
        previous_value=9 previous_index=10 slash=11"),
    (V0_2, "V2PutUser", "name=1 password_hash=2 roles=3 grant=4 revoke=5 names_roles=6"),
    (V0_2, "V2PutRole", "name=1 patterns=2:V2Role grant=3:V2Role revoke=4:V2Role"),
    (V0_2, "V2Store", "writes=1:V2AuthWrite"),
    (V0_2, "V2Method", "V2_METHOD_PUT=0 V2_METHOD_POST=1 V2_METHOD_DELETE=2"),
    (V0_2, "V2Role", "read=1:V2Texts write=2:V2Texts"),
    (V0_2, "V2AuthWrite", "enabled=1 user=2 role=3 put=4:V2Put user_record=5:V2User role_record=6:V2Role"),
    (V0_2, "V2Texts", "texts=1"),
    (V0_2, "V2Put", "V2_PUT_CREATE=0 V2_PUT_UPDATE=1 V2_PUT_DELETE=2"),
    (V0_2, "V2User", "password_hash=1 password_index=2 roles=3:V2Texts"),
    (Version::V0_6, "InternalRaftRequest", "skip_revisions=2030"),
];
