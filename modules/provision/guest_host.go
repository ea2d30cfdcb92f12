package provision

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/transport"
)

const questionWait = time.Minute

// nodeHost is a guestconf.Host that asks a node. The tasks of a plan share the answers.
type nodeHost struct {
	*planning
	node *guest.Node
	err  error // of the first question that the node has not answered
}

// askNode puts a question once. ok is false without an answer, also for a node that has yet to join.
func askNode[T any](h *nodeHost, question string, lifetime module.Lifetime, ask func(transport.Conn) (T, error)) (answer T, ok bool) {
	if h.node.Err != nil || !h.Online(h.node.Name) {
		return answer, false
	}
	answer, err := module.Remember(h.t, h.node.Name+" "+question, lifetime, func() (T, error) {
		conn, err := h.t.Conn(h.ctx, h.node.Name)
		if err != nil {
			return answer, err
		}
		return ask(conn)
	})
	h.err = cmp.Or(h.err, err)
	return answer, err == nil
}

// getOfNode reads a path of the node's API.
func getOfNode[T any](h *nodeHost, lifetime module.Lifetime, params url.Values, below ...string) (T, bool) {
	c := api.Get(api.Join(api.Join("/nodes", h.node.Name), below...), params)
	return askNode(h, c.Path+params.Encode(), lifetime, func(conn transport.Conn) (answer T, err error) {
		err = api.Do(h.ctx, conn, c, &answer)
		return answer, err
	})
}

func (h *nodeHost) Node() *guest.Node { return h.node }

func (h *nodeHost) Storage(name string) config.Section {
	s, _, _ := h.storage(name)
	return s
}

func (h *nodeHost) Holds(script string, args ...string) bool {
	holds, _ := askNode(h, fmt.Sprintf("%s %q", script, args), module.AcrossSettings, func(conn transport.Conn) (bool, error) {
		r, err := conn.Run(h.ctx, transport.Command{Script: script, Argv: args, Timeout: questionWait})
		return r.Exit == 0, err
	})
	return holds
}

func (h *nodeHost) Offers(list string) (names []string) {
	entries, _ := getOfNode[[]struct{ ID, Name string }](h, module.AcrossSettings, nil, "capabilities", "qemu", list)
	for _, e := range entries {
		names = append(names, cmp.Or(e.ID, e.Name))
	}
	return names
}

func (h *nodeHost) Lacks(volume string, owner int) bool {
	v, params := guest.Volume{File: volume}, url.Values{"vmid": {strconv.Itoa(owner)}}
	v.Storage, _, _ = strings.Cut(volume, ":")
	if _, coming := h.earlier.blueprints[owner]; coming && owner != h.ID {
		return false
	}
	if s, there, planned := h.storage(v.Storage); !there || planned || s.Is("disable") || len(storage.NodesOf(s, []string{h.node.Name})) == 0 {
		return !there
	}
	if !module.Performing(h.t) { // one listing serves all guests
		params = nil
	}
	listed, ok := getOfNode[[]struct{ Volid string }](h, module.UntilWrite, params, "storage", v.Storage, "content")
	return ok && !slices.ContainsFunc(listed, func(l struct{ Volid string }) bool { return guest.Volume{File: l.Volid}.Name() == v.Name() })
}

// free is the space that a storage has left.
func (h *nodeHost) free(name string) (bytes int64, known bool) {
	if len(storage.NodesOf(h.Storage(name), []string{h.node.Name})) == 0 {
		return 0, false
	}
	status, ok := getOfNode[struct{ Total, Avail int64 }](h, module.UntilWrite, nil, "storage", name, "status")
	return status.Avail, ok && status.Total > 0
}
