// SPDX-License-Identifier: Apache-2.0

// What etcd_puts and etcd_kv share: connections to the leader.
package main

import (
	"context"
	"errors"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const dialTimeout = 3 * time.Second

// leaderOf returns the endpoint of the cluster's leader.
func leaderOf(endpoints []string) (string, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: dialTimeout})
	if err != nil {
		return "", err
	}
	defer client.Close()
	for _, endpoint := range endpoints {
		ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
		status, err := client.Status(ctx, endpoint)
		cancel()
		if err == nil && status.Leader == status.Header.MemberId {
			return endpoint, nil
		}
	}
	return "", errors.New("none of the endpoints is the leader")
}

func connect(endpoint string, connections int) ([]*clientv3.Client, error) {
	clients := make([]*clientv3.Client, connections)
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   []string{endpoint},
			DialTimeout: dialTimeout,
		})
		if err != nil {
			return nil, err
		}
		clients[i] = client
	}
	return clients, nil
}
