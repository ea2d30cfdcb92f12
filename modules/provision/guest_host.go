package provision

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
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
	_, lacks := h.disk(volume, owner)
	return lacks
}

// disk looks for a guest's disk. The size is 0 if it is not known.
func (h *nodeHost) disk(volume string, owner int) (size int64, lacks bool) {
	v, params := guest.Volume{}, url.Values{"vmid": {strconv.Itoa(owner)}}
	v.Storage, _, _ = strings.Cut(volume, ":")
	if _, coming := h.earlier.blueprints[owner]; coming && owner != h.ID {
		return 0, false
	}
	if s, there, planned := h.storage(v.Storage); !there || planned || !storage.EnabledOn(s, h.node.Name) {
		return 0, !there
	}
	if !h.t.Performing() || owner == 0 { // one listing serves all guests
		params = nil
	}
	listed, ok := getOfNode[[]entry](h, module.UntilWrite, params, "storage", v.Storage, "content")
	if found, isListed := lists.Find(listed, func(e entry) bool { return guestconf.SameVolume(e.Volid, volume) }); isListed {
		return found.bytes(), false
	}
	return 0, ok
}

func (h *nodeHost) DiskSize(source string) int64 {
	argv := []string{"qemu-img", "info", "--output=json", source}
	if name, file, isImport := strings.Cut(source, ":import/"); isImport { // a listing has only the length of its file
		if h.earlier.makes("image/"+source) || h.earlier.makes("image/"+source+"@"+h.node.Name) {
			return 0
		}
		argv = append(argv[:3], "-f", strings.TrimPrefix(path.Ext(file), "."), path.Join(h.Storage(name).Values["path"], "import", file))
	} else if !path.IsAbs(source) {
		size, _ := h.disk(source, 0)
		return size
	}
	size, _ := askNode(h, "size of "+source, module.UntilWrite, func(conn transport.Conn) (int64, error) {
		var info struct {
			Size int64 `json:"virtual-size"`
		}
		r, err := conn.Run(h.ctx, transport.Command{Argv: argv, Timeout: questionWait})
		if err != nil || r.Exit != 0 { // a disk in an appliance has no file yet
			return 0, err
		}
		err = json.Unmarshal(r.Stdout, &info)
		return info.Size, err
	})
	return size
}

func (h *nodeHost) Running() map[int]guestconf.Config {
	all := map[int]blueprint{}
	for _, g := range h.Guests {
		if g.Node == h.node.Name && len(g.Devices)+len(g.Mapped) > 0 {
			all[g.ID] = blueprint{g, guestconf.Parse(g.Kind, h.texts[g.ID])}
		}
	}
	maps.Copy(all, h.earlier.blueprints)
	running := map[int]guestconf.Config{}
	for id, b := range all {
		if id != h.ID && b.Kind == guest.VM && b.Node == h.node.Name && h.willRun(b.Guest) {
			running[id] = b.config
		}
	}
	return running
}

func (h *nodeHost) Mapped(name string) int {
	return len(lists.Filter(h.mapped("pci/"+name), func(node string) bool { return node == h.node.Name }))
}

// free is the space that a storage has left.
func (h *nodeHost) free(name string) (bytes int64, known bool) {
	if !storage.DefinedOn(h.Storage(name), h.node.Name) {
		return 0, false
	}
	status, ok := getOfNode[struct{ Total, Avail int64 }](h, module.UntilWrite, nil, "storage", name, "status")
	return status.Avail, ok && status.Total > 0
}
