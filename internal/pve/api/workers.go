package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// ProxyPatience is how long pveproxy waits for an answer. A read that takes longer begins again with pvesh, so a
	// limit for slow reads must include this time.
	ProxyPatience = 30 * time.Second
	// workersTaken is how many of a node's three workers may be busy with reads that can hang.
	workersTaken = 2
	// reportAge is how old pvestatd's last report of a storage may be. It reports every 10 s, unless a storage hangs.
	reportAge = 30
)

// mayHang reports whether a request reads a node's storages, guests or devices, which may never answer.
func mayHang(r *transport.Request) bool {
	parts := strings.Split(r.Path, "/")
	return r.Method == http.MethodGet && len(parts) > 3 && parts[1] == "nodes" && parts[3] != "tasks"
}

// workers protects the workers of a node's API, which also serve its web interface. A pvesh that hangs can be killed;
// a worker stays blocked.
type workers struct {
	taken   chan struct{}
	blocked atomic.Bool // by a read of this connection
}

var (
	errBlocked = errors.New("an earlier request got no response and may still be blocking a pvedaemon worker")
	errStorage = errors.New("pvestatd has no recent status for the storage, so the request could block a pvedaemon worker")
)

// send is proxy.send, but keeps a read from pveproxy if it is likely to block a worker.
func (c *conn) send(ctx context.Context, r *transport.Request, limit time.Duration) (transport.Result, error) {
	if !mayHang(r) {
		return c.proxy.send(ctx, r, limit)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := c.storageAnswers(ctx, r); err != nil {
		return transport.Result{}, err
	}
	select {
	case c.workers.taken <- struct{}{}:
		defer func() { <-c.workers.taken }()
	case <-ctx.Done():
		return transport.Result{}, ctx.Err()
	}
	if c.workers.blocked.Load() {
		return transport.Result{}, errBlocked
	}
	result, err := c.proxy.send(ctx, r, limit)
	if _, unsent := errors.AsType[*unsentError](err); err != nil && !unsent &&
		(errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "timed out")) {
		c.workers.blocked.Store(true)
	}
	return result, err
}

var reportsCommand = transport.Command{
	Script:  `date +%s; exec timeout 5 grep -ahE -e '-storage|^[a-z]+: ' /etc/pve/.rrd /etc/pve/storage.cfg`,
	Timeout: 15 * time.Second,
}

// storageAnswers fails if a path names a storage, or all of a node, and pvestatd has not just heard from it. For
// the status of one storage Proxmox VE asks all, so those on a server must have answered too.
func (c *conn) storageAnswers(ctx context.Context, request *transport.Request) error {
	parts := append(strings.Split(request.Path, "/"), "")
	if parts[3] != "storage" {
		return nil
	}
	node, id := parts[2], parts[4]
	if node == "localhost" {
		node = c.host
	}
	r, err := c.Conn.Run(ctx, reportsCommand)
	if err != nil {
		return err
	}
	text := string(r.Stdout)
	othersHoldItUp := statusOf(request) != "" && !serversReported(text, node)
	if othersHoldItUp || !reported(text, node, id) {
		return errStorage
	}
	return nil
}

// serversReported reports whether each storage on a server that the text declares has a recent row.
func serversReported(text, node string) bool {
	silent := func(m []string) bool { return !reported(text, node, m[1]) }
	return !slices.ContainsFunc(onServer.FindAllStringSubmatch(text, -1), silent)
}

var onServer = lazy.Compile(`(?m)^(?:nfs|cifs|cephfs|glusterfs|iscsi|iscsidirect|nvmeof|pbs|rbd|zfs): (\S+)`)

// reported finds a recent row pve-storage-9.0/NODE/ID:TIME:… behind the node's time. An empty id stands for any.
func reported(text, node, id string) bool {
	first, rows, _ := strings.Cut(text, "\n")
	now, err := strconv.ParseInt(first, 10, 64)
	if err != nil {
		return false
	}
	for row := range strings.Lines(rows) {
		name, values, _ := strings.Cut(row, ":")
		key := strings.Split(name, "/")
		if len(key) != 3 || !strings.Contains(key[0], "-storage") || key[1] != node || id != "" && key[2] != id {
			continue
		}
		at, _, _ := strings.Cut(values, ":")
		if seconds, err := strconv.ParseInt(at, 10, 64); err == nil && now-seconds <= reportAge {
			return true
		}
	}
	return false
}
