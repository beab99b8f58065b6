package cluster

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// TestTimeout is the timeout for all calls of one test. It allows for several elections and restarts on a busy machine.
const TestTimeout = 60 * time.Second

// PasswordOf returns the password of a user created by EnableAuth.
func PasswordOf(user string) string { return user + "-password" }

// Config returns a client configuration that logs in as user. The client does not log its retries, because the test
// reports failures itself.
func (c *Cluster) Config(user string) clientv3.Config {
	return clientv3.Config{
		Endpoints:   c.Endpoints,
		Username:    user,
		Password:    PasswordOf(user),
		DialTimeout: TestTimeout,
		Logger:      zap.NewNop(),
	}
}

// EnableAuth creates root and the users in prefixes, and then enables auth. Each user gets a role of the same name that
// can read and write all keys under the user's prefixes.
func (c *Cluster) EnableAuth(prefixes map[string][]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), TestTimeout)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: c.Endpoints, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	defer client.Close()
	add := func(user string, prefixes []string) error {
		if _, err := client.UserAdd(ctx, user, PasswordOf(user)); err != nil {
			return err
		}
		if _, err := client.RoleAdd(ctx, user); err != nil {
			return err
		}
		for _, prefix := range prefixes {
			end := clientv3.GetPrefixRangeEnd(prefix)
			if _, err := client.RoleGrantPermission(ctx, user, prefix, end, clientv3.PermissionType(clientv3.PermReadWrite)); err != nil {
				return err
			}
		}
		_, err := client.UserGrantRole(ctx, user, user)
		return err
	}
	if err := add("root", nil); err != nil {
		return fmt.Errorf("add root: %w", err)
	}
	for user, prefixes := range prefixes {
		if err := add(user, prefixes); err != nil {
			return fmt.Errorf("add %s: %w", user, err)
		}
	}
	_, err = client.AuthEnable(ctx)
	return err
}
