// Package workload drives a real cluster with etcd's traffic generators and watch clients, and records what they observe.
package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"gatehouse.test/robustness/cluster"
	"gatehouse.test/robustness/validators"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

const (
	// quietPeriod is the time without faults before each fault and after the last one.
	quietPeriod = time.Second
	// keyCount is the number of keys that etcd's plain traffic works on at a time.
	keyCount = 10
)

// Traffic is one of etcd's traffic generators.
type Traffic struct {
	Name      string
	generator traffic.Traffic
}

// Traffics lists the generators.
var Traffics = []Traffic{
	{"etcd-put-delete-lease", traffic.EtcdPutDeleteLease},
	{"kubernetes", traffic.Kubernetes},
	{"etcd-put", traffic.EtcdPut},
	{"kubernetes-create-delete", traffic.KubernetesCreateDelete},
}

// Workload describes one run.
type Workload struct {
	Traffic Traffic
	// Faults are injected one after the other.
	Faults []cluster.Fault
	// Compact adds a client that compacts five times a second.
	Compact bool
}

// Run runs the workload on an empty cluster.
func (w Workload) Run(ctx context.Context, c *cluster.Cluster) (validators.Input, error) {
	ids, start := identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, start), client.NewSet(ids, start)
	defer clients.Close()

	// One watcher on each member follows all keys until it has seen the last revision. The watchers close their own clients.
	// They get no deadline, because after it they would reopen their watches in a busy loop.
	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	defer close(lastRevision)
	go func() {
		watched <- client.CollectClusterWatchEvents(context.WithoutCancel(ctx), client.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: c.Endpoints(), MaxRevisionChan: lastRevision, ClientSet: watchers,
		})
	}()

	if err := w.generate(ctx, c, clients); err != nil {
		return validators.Input{}, err
	}
	if err := finalPut(ctx, c, clients); err != nil {
		return validators.Input{}, err
	}
	lastRevision <- report.OperationsMaxRevision(clients.Reports())
	select {
	case err := <-watched:
		if err != nil {
			return validators.Input{}, fmt.Errorf("watch of all keys: %w", err)
		}
	case <-ctx.Done():
		return validators.Input{}, errors.New("a watch of all keys did not reach the last revision")
	}
	committed, err := c.CommittedRequests(ctx)
	return validators.Input{
		Reports:         slices.Concat(clients.Reports(), watchers.Reports()),
		Committed:       committed,
		UniqueRevisions: w.Traffic.generator.ExpectUniqueRevision(),
	}, err
}

// generate runs the traffic until all faults are over.
func (w Workload) generate(ctx context.Context, c *cluster.Cluster, clients *client.ClientSet) (err error) {
	endpoints, generator := c.Endpoints(), w.Traffic.generator
	first, err := clients.NewClient(endpoints)
	if err != nil {
		return err
	}
	// The validators require a read that shows the empty store.
	if _, err := first.Get(ctx, "first"); err != nil {
		return fmt.Errorf("read before the traffic: %w", err)
	}
	var running sync.WaitGroup
	var compactionErr error
	finish := make(chan struct{})
	defer func() {
		close(finish)
		running.Wait()
		err = errors.Join(err, compactionErr)
	}()
	if w.Compact {
		running.Go(func() { compactionErr = compact(ctx, generator, first, finish) })
	}

	profile := traffic.KeyValueMedium
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS)
	keys, objects := traffic.NewKeyStore(keyCount, "key"), traffic.NewKubernetesStorage()
	err = errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &running, &profile, endpoints, clients, generator, traffic.RunTrafficLoopParam{
			QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish,
			IDs:                                clients.IdentityProvider(),
			LeaseIDStorage:                     identity.NewLeaseIDStorage(),
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		}),
		traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, endpoints, clients, generator, traffic.RunWatchLoopParam{
			QPSLimiter: limiter, KeyStore: keys, Storage: objects, Finish: finish, Config: traffic.WatchDefault, Logger: zap.NewNop(),
		}),
	)
	if err != nil {
		return err
	}
	for _, fault := range w.Faults {
		time.Sleep(quietPeriod)
		if err := fault.Inject(c, ctx); err != nil {
			return fmt.Errorf("%s: %w", fault.Name, err)
		}
	}
	time.Sleep(quietPeriod)
	return nil
}

// finalPut makes an acknowledged write after all others. The validators use its return time to bound the writes that failed.
func finalPut(ctx context.Context, c *cluster.Cluster, clients *client.ClientSet) error {
	last, err := clients.NewClient(c.Endpoints())
	if err != nil {
		return err
	}
	if _, err := last.Put(ctx, "final", "final"); err != nil {
		return fmt.Errorf("put after the faults: %w", err)
	}
	return nil
}
