// Package testserver starts a server process for each of Kubernetes' storage tests. This file
// replaces the one that embeds etcd, and has the function that the tests call.
package testserver

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	recorders "k8s.io/apiserver/pkg/storage/testing"
)

const startLimit = time.Minute

// RunEtcd runs the program that UPSTREAM_SERVER names until the test ends, and returns a client.
// It passes on only the two settings that the pinned tests change.
func RunEtcd(t testing.TB, changes ...func(*embed.Config)) *kubernetes.Client {
	t.Helper()
	var settings embed.Config
	for _, change := range changes {
		change(&settings)
	}
	clientAddress, peerAddress := freeAddresses(t)
	clientURL, peerURL := "http://"+clientAddress, "http://"+peerAddress
	flags := []string{
		"--data-dir", filepath.Join(t.TempDir(), "data"),
		"--listen-client-urls", clientURL, "--advertise-client-urls", clientURL,
		"--listen-peer-urls", peerURL, "--initial-advertise-peer-urls", peerURL,
		"--initial-cluster", "default=" + peerURL,
		"--log-level", "error",
	}
	if settings.WatchProgressNotifyInterval > 0 {
		flags = append(flags, "--watch-progress-notify-interval", settings.WatchProgressNotifyInterval.String())
	}
	if settings.QuotaBackendBytes > 0 {
		flags = append(flags, "--quota-backend-bytes", fmt.Sprint(settings.QuotaBackendBytes))
	}
	start(t, flags)
	if err := awaitListener(clientAddress); err != nil {
		t.Fatal(err)
	}

	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{clientURL}, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	if _, err := client.MemberList(ctx); err != nil {
		t.Fatalf("the server at %s does not serve: %v", clientURL, err)
	}

	// Some tests count the client's reads through these recorders.
	lists := recorders.NewKubernetesRecorder(client.Kubernetes)
	client.Kubernetes, client.KV = lists, recorders.NewKVRecorder(client.KV, lists)
	return client
}

func start(t testing.TB, flags []string) {
	server := exec.Command(os.Getenv("UPSTREAM_SERVER"), flags...)
	server.Stderr = t.Output()
	server.WaitDelay = 5 * time.Second
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Process.Kill()
		server.Wait()
		if server.ProcessState.Exited() {
			t.Errorf("the server ended during the test: %v", server.ProcessState)
		}
	})
}

// awaitListener avoids the second that a gRPC client waits after a refused connection.
func awaitListener(address string) error {
	for deadline := time.Now().Add(startLimit); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if connection, err := net.DialTimeout("tcp", address, time.Second); err == nil {
			return connection.Close()
		}
	}
	return fmt.Errorf("the server does not listen on %s after %v", address, startLimit)
}

func freeAddresses(t testing.TB) (client, peer string) {
	var addresses [2]string
	for i := range addresses {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		// Both stay open until the end, so that the two ports differ.
		defer listener.Close()
		addresses[i] = listener.Addr().String()
	}
	return addresses[0], addresses[1]
}
