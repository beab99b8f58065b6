package clients

import (
	"context"
	"net"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
)

const service = "app/naming/service"

// serve starts a gRPC server with the health service, as an example service, and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, "listen", err)
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// respondingServer calls the service once and returns the address of the server that responded.
func respondingServer(ctx context.Context, t *testing.T, connection *grpc.ClientConn) string {
	t.Helper()
	var from peer.Peer
	_, err := grpc_health_v1.NewHealthClient(connection).
		Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.Peer(&from), grpc.WaitForReady(true))
	must(t, "call the service", err)
	return from.Addr.String()
}

// Servers register under the name of a service, and the resolver tracks them as they are added and removed.
func TestResolverTracksEndpointChanges(t *testing.T) {
	ctx, client := testContext(t), loginAs(t, "writer")
	registry, err := endpoints.NewManager(client, service)
	must(t, "endpoint manager", err)
	first, second := serve(t), serve(t)
	lease, err := client.Grant(ctx, 600)
	must(t, "grant", err)
	must(t, "add", registry.AddEndpoint(ctx, service+"/first", endpoints.Endpoint{Addr: first}, clientv3.WithLease(lease.ID)))

	builder, err := resolver.NewBuilder(loginAs(t, "writer"))
	must(t, "resolver", err)
	connection, err := grpc.NewClient("etcd:///"+service,
		grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"round_robin": {}}]}`))
	must(t, "connection", err)
	t.Cleanup(func() { connection.Close() })
	expect(t, "responding server", respondingServer(ctx, t, connection), first)

	must(t, "add", registry.AddEndpoint(ctx, service+"/second", endpoints.Endpoint{Addr: second}))
	for respondingServer(ctx, t, connection) != second {
	}
	listed, err := registry.List(ctx)
	must(t, "list", err)
	expect(t, "endpoints", listed, endpoints.Key2EndpointMap{service + "/first": {Addr: first}, service + "/second": {Addr: second}})

	// Calls are balanced round-robin, so two consecutive responses from one server show that the other was removed.
	_, err = client.Revoke(ctx, lease.ID)
	must(t, "revoke", err)
	for respondingServer(ctx, t, connection) != second || respondingServer(ctx, t, connection) != second {
	}
}
