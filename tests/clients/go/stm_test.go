package clients

import (
	"fmt"
	"strconv"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Concurrent transfers between a few accounts must preserve the total balance.
func TestSTMTransfersPreserveTotalBalance(t *testing.T) {
	const accounts, initialBalance, workers, transfers = 4, 100, 4, 25
	account := func(number int) string { return fmt.Sprintf("app/stm/%d", number%accounts) }
	for name, isolation := range map[string]concurrency.Isolation{
		"snapshot":     concurrency.SerializableSnapshot,
		"serializable": concurrency.Serializable,
	} {
		t.Run(name, func(t *testing.T) {
			// All workers use the same member. Every read after the first in a transaction is serializable, and could be stale
			// on another member.
			ctx, client := testContext(t), loginAs(t, "writer", members.Endpoints[0])
			for number := range accounts {
				_, err := client.Put(ctx, account(number), strconv.Itoa(initialBalance))
				must(t, "put", err)
			}
			var group sync.WaitGroup
			for worker := range workers {
				group.Go(func() {
					for transfer := range transfers {
						from, to := account(worker+transfer), account(worker+transfer+1+transfer%(accounts-1))
						_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
							for account, change := range map[string]int{from: -1, to: 1} {
								balance, err := strconv.Atoi(stm.Get(account))
								if err != nil {
									return err
								}
								stm.Put(account, strconv.Itoa(balance+change))
							}
							return nil
						}, concurrency.WithIsolation(isolation), concurrency.WithAbortContext(ctx))
						if err != nil {
							t.Error(err)
						}
					}
				})
			}
			group.Wait()
			all, err := client.Get(ctx, "app/stm/", clientv3.WithPrefix())
			must(t, "get", err)
			sum := 0
			for _, pair := range all.Kvs {
				balance, err := strconv.Atoi(string(pair.Value))
				must(t, "balance", err)
				sum += balance
			}
			expect(t, "sum of all accounts", sum, accounts*initialBalance)
		})
	}
}
