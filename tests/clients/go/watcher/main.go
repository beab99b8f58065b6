// Command watcher is the Go client's watcher for ../../watches/table.py, which describes its arguments and output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func main() {
	count, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	start := make(chan struct{})
	for number := range count {
		go watch(number, start)
	}
	fmt.Scanln()
	close(start)
	fmt.Scanln()
}

func watch(number int, start <-chan struct{}) {
	ctx := context.Background()
	client, err := clientv3.New(clientv3.Config{Endpoints: os.Args[1:2], Username: "app", Password: "app"})
	if err != nil {
		log.Fatal(err)
	}
	found, err := client.Get(ctx, "key")
	if err != nil {
		log.Fatal(err)
	}
	next := found.Header.Revision + 1
	fmt.Println(number, "ready")
	<-start
	for {
		for response := range client.Watch(ctx, "key", clientv3.WithRev(next)) {
			for _, event := range response.Events {
				fmt.Println(number, string(event.Kv.Value))
				next = event.Kv.ModRevision + 1
			}
		}
		fmt.Println(number, "ended")
		time.Sleep(time.Second)
	}
}
