package clients

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"gatehouse.test/clients/cluster"
)

func TestUsersAndRoles(t *testing.T) {
	ctx, root := testContext(t), loginAs(t, "root")
	mustSucceed := func(_ any, err error) {
		t.Helper()
		must(t, "request as root", err)
	}
	mustSucceed(root.UserAdd(ctx, "guest", cluster.PasswordOf("guest")))
	mustSucceed(root.RoleAdd(ctx, "reader"))
	mustSucceed(root.RoleGrantPermission(ctx, "reader", "guests/", clientv3.GetPrefixRangeEnd("guests/"), clientv3.PermissionType(clientv3.PermRead)))
	mustSucceed(root.Put(ctx, "guests/hello", "welcome"))

	guest := loginAs(t, "guest")
	expectGet := func(want error) {
		t.Helper()
		if _, err := guest.Get(ctx, "guests/hello"); !errors.Is(err, want) {
			t.Fatalf("get: got %v, want %v", err, want)
		}
	}
	expectGet(rpctypes.ErrPermissionDenied)
	mustSucceed(root.UserGrantRole(ctx, "guest", "reader"))
	expectGet(nil)
	if _, err := guest.Put(ctx, "guests/hello", ""); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Fatalf("put by a reader: got %v, want %v", err, rpctypes.ErrPermissionDenied)
	}
	user, err := guest.UserGet(ctx, "guest")
	must(t, "get own user", err)
	expect(t, "roles", user.Roles, []string{"reader"})
	role, err := guest.RoleGet(ctx, "reader")
	must(t, "get own role", err)
	expect(t, "key range of the role", string(role.Perm[0].Key)+" to "+string(role.Perm[0].RangeEnd), "guests/ to guests0")
	mustSucceed(root.RoleRevokePermission(ctx, "reader", "guests/", clientv3.GetPrefixRangeEnd("guests/")))
	expectGet(rpctypes.ErrPermissionDenied)

	for what, call := range map[string]func() error{
		"add a user":   func() error { _, err := guest.UserAdd(ctx, "friend", "x"); return err },
		"list users":   func() error { _, err := guest.UserList(ctx); return err },
		"grant a role": func() error { _, err := guest.UserGrantRole(ctx, "guest", "root"); return err },
		"disable auth": func() error { _, err := guest.AuthDisable(ctx); return err },
	} {
		if err := call(); !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("%s as a guest: got %v, want %v", what, err, rpctypes.ErrPermissionDenied)
		}
	}
	mustSucceed(root.RoleDelete(ctx, "reader"))
	mustSucceed(root.UserDelete(ctx, "guest"))
	users, err := root.UserList(ctx)
	must(t, "list users", err)
	expect(t, "users", users.Users, []string{"root", "stranger", "writer"})
	roles, err := root.RoleList(ctx)
	must(t, "list roles", err)
	expect(t, "roles", roles.Roles, []string{"root", "stranger", "writer"})
}

func TestPasswordChangeInvalidatesOldPassword(t *testing.T) {
	ctx, root := testContext(t), loginAs(t, "root")
	_, err := root.UserAdd(ctx, "changing", "old")
	must(t, "add user", err)
	t.Cleanup(func() {
		_, err := root.UserDelete(context.Background(), "changing")
		must(t, "delete user", err)
	})
	login := func(password string) error {
		config := members.Config("changing")
		config.Password = password
		client, err := clientv3.New(config)
		if err == nil {
			client.Close()
		}
		return err
	}
	must(t, "log in", login("old"))
	_, err = root.UserChangePassword(ctx, "changing", "new")
	must(t, "change password", err)
	must(t, "log in with the new password", login("new"))
	if err := login("old"); !errors.Is(err, rpctypes.ErrAuthFailed) {
		t.Fatalf("log in with the old password: got %v, want %v", err, rpctypes.ErrAuthFailed)
	}
}

// The client logs in again automatically after its token expires. The test has to sleep rather than poll for the
// expiry, because using the token would keep it alive.
func TestIdleClientLogsInAgainAfterTokenExpiry(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	watch := client.Watch(ctx, "app/idle", clientv3.WithCreatedNotify())
	next(t, watch)
	time.Sleep(tokenTTL + 2*time.Second)
	_, err := client.Put(ctx, "app/idle", "awake")
	must(t, "put after the token expired", err)
	expect(t, "value seen by the open watch", string(next(t, watch).Events[0].Kv.Value), "awake")
}
