package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// imageStore is a storage as it is after the earlier tasks.
type imageStore struct {
	config.Section
	// exists and fresh say that it is there, and that an earlier task adds it.
	exists, fresh bool
	// forecast is why it may differ from what is read now.
	forecast string
}

func readImageStore(ctx context.Context, t module.Target, view *members.View, id string) (imageStore, error) {
	node := view.Actors[0]
	site, err := module.Remember(t, node+" image storages", module.UntilWrite, func() (*storage.Site, error) {
		return members.Read(ctx, t, node, storage.Read)
	})
	if err != nil {
		return imageStore{}, err
	}
	if why := site.Missing("storages"); why != "" {
		return imageStore{}, fmt.Errorf("%s: %s", node, why)
	}
	s := imageStore{forecast: view.Coming}
	s.Section, s.exists = site.Storage(id)
	s.ID = id
	for c, changed := range forecast.Each[forecast.Storage](forecast.Of(t)) {
		if changed.ID == id {
			s.follow(c, changed.Options)
		}
	}
	return s, nil
}

// follow applies an earlier task's change of the storage.
func (s *imageStore) follow(c forecast.Change, options forecast.Fields) {
	s.exists, s.fresh = c.Action != module.Delete, s.fresh || c.Action == module.Create
	s.forecast = "an earlier task sets up storage " + s.ID
	s.Values = options.Over(s.Values)
	s.Type = cmp.Or(s.Values["type"], s.Type)
}

// mounted reports whether Proxmox VE mounts the storage itself.
func (s imageStore) mounted() bool {
	return slices.Contains([]string{"nfs", "cifs", "cephfs", "glusterfs"}, s.Type)
}

// root is the storage's folder; "" if it holds no files.
func (s imageStore) root() string {
	if s.mounted() {
		return cmp.Or(s.Values["path"], "/mnt/pve/"+s.ID)
	}
	return s.Values["path"]
}

// mountPoint is what must be mounted for the folder to be the storage; "" if nothing.
func (s imageStore) mountPoint() string {
	switch at := s.Values["is_mountpoint"]; {
	case path.IsAbs(at):
		return at
	case s.mounted() || config.Bool(at):
		return s.root()
	}
	return ""
}

// refuse says why the storage cannot take a file; nil if it can.
func (s imageStore) refuse(f imageFile) *module.Refusal {
	r := &module.Refusal{Gate: "image " + f.volume(), Want: "an enabled storage for " + f.content, Look: "cat /etc/pve/storage.cfg"}
	switch {
	case !s.exists:
		r.Saw, r.Fix = "there is no storage "+s.ID, "correct the storage name, or add the storage in an earlier task"
	case s.root() == "":
		r.Saw = fmt.Sprintf("storage %s is of type %s, which is not file-based", s.ID, s.Type)
		r.Fix = "use a storage of type dir, nfs, cifs or cephfs"
	case s.Is("disable"):
		r.Saw, r.Fix = "storage "+s.ID+" is disabled", "enable the storage in an earlier task"
	case storage.Rejects(s.Section, f.content):
		held := storage.Content(s.Section)
		r.Saw = fmt.Sprintf("storage %s allows only this content: %s", s.ID, strings.Join(held, ", "))
		held = append(lists.Without(held, "none"), f.content)
		kind := "of type " + s.Type
		if s.Type == "dir" {
			kind = fmt.Sprintf(`with type = "dir" and path = %q`, s.root())
		}
		r.Fix = fmt.Sprintf(`in an earlier task "storage" %q, %s, set content = ["%s"]`, s.ID, kind, strings.Join(held, `", "`))
	default:
		return nil
	}
	return r
}

// imagePlace is a copy of a file: the one on a shared storage, or that of a node.
type imagePlace struct {
	imageFile
	node, dir, mount string
	shared           bool
}

// places are the copies that the task looks after.
func (s imageStore) places(t module.Target, view *members.View, f imageFile) ([]imagePlace, error) {
	allowed, hosts := storage.NodesOf(s.Section, view.Nodes), t.Tasks().TaskHosts()
	nodes := lists.Filter(lists.Common(allowed, hosts), t.Selected)
	if len(nodes) == 0 {
		return nil, &module.Refusal{
			Gate: "image " + f.volume(), Saw: fmt.Sprintf("storage %s is available only on %s", s.ID, cmp.Or(strings.Join(allowed, ", "), "other nodes")),
			Want: "a storage that is available on at least one of the task's nodes", Look: "cat /etc/pve/storage.cfg",
			Fix: "add one of these nodes to the task's hosts and to --limit",
		}
	}
	if storage.Shared(s.Section) {
		acting := slices.IndexFunc(nodes, func(n string) bool { return slices.Contains(view.Actors, n) })
		nodes = nodes[max(acting, 0):][:1]
	}
	return lists.Map(nodes, func(node string) imagePlace { return s.place(f, node) }), nil
}

func (s imageStore) place(f imageFile, node string) imagePlace {
	folder := cmp.Or(config.ParseProperties(s.Values["content-dirs"], "")[f.content], f.folder)
	return imagePlace{imageFile: f, node: node, dir: path.Join(s.root(), folder), mount: s.mountPoint(), shared: storage.Shared(s.Section)}
}

func (p imagePlace) path() string { return p.dir + "/" + p.name }

// stamp is a hidden file with the line "CHECKSUM SIZE MTIME". It holds while the file has that size and time.
func (p imagePlace) stamp() string { return p.dir + "/." + p.name + ".pxrun" }

// imageCopy is what is at a place.
type imageCopy struct {
	exists bool
	// checksum is that of a snippet, or what a valid stamp says; "" if it is not known.
	checksum string
	text     string // the beginning of a snippet
}

func (c imageCopy) is(checksum string) bool { return checksum != "" && c.checksum == checksum }

const (
	imageReadSeconds = 10
	// shownLimit is the size up to which a plan shows a snippet's text.
	shownLimit = 32 << 10
)

var errNotMounted = errors.New("the storage is not mounted")

// read looks at the place. As Proxmox VE does before any use, it lets the node mount the storage if it has not.
func (p imagePlace) read(ctx context.Context, t module.Target) (imageCopy, error) {
	have, err := p.look(ctx, t)
	if !errors.Is(err, errNotMounted) {
		return have, err
	}
	if err := storage.Active(ctx, p.storage, []string{p.node}, t.Conn)[p.node]; err != nil {
		return have, fmt.Errorf("%w: %w", errNotMounted, err)
	}
	return p.look(ctx, t)
}

func (p imagePlace) look(ctx context.Context, t module.Target) (imageCopy, error) {
	var reads []frame.Read
	add := func(name string, argv ...string) {
		reads = append(reads, frame.Read{Name: name, Seconds: imageReadSeconds, Command: shellescape.QuoteCommand(argv)})
	}
	if forecast.Of(t).On(p.node).May(forecast.Mounts) {
		add("mount", "mountpoint", "-q", cmp.Or(p.mount, "/"))
	} else {
		add("mount", "sh", "-c", safefile.Unmounted+`mountpoint -q "$1" && ! unmounted "$2"`, "sh", cmp.Or(p.mount, "/"), p.dir)
	}
	add("file", "stat", "-L", "-c", "%s %Y", p.path())
	if p.content == snippets {
		add("sum", "sha256sum", p.path())
		add("text", "head", "-c", fmt.Sprint(shownLimit+1), p.path())
	} else {
		add("sum", "cat", p.stamp())
	}
	answers, err := members.Answers(ctx, t, p.node, frame.Command(time.Minute, reads...))
	if err != nil {
		return imageCopy{}, err
	}
	return p.parse(answers)
}

func (p imagePlace) parse(answers frame.Answers) (imageCopy, error) {
	switch mount := answers.Get("mount"); {
	case mount.Hung():
		return imageCopy{}, storage.ErrHangs
	case mount.RC != 0:
		return imageCopy{}, errNotMounted
	}
	stat, statWhy := answers.Get("file").Found()
	sum, sumWhy := answers.Get("sum").Found()
	if why := cmp.Or(statWhy, sumWhy); why != "" {
		return imageCopy{}, errors.New(why)
	}
	have := imageCopy{exists: stat != nil}
	checksum, rest, _ := strings.Cut(strings.TrimSpace(string(sum)), " ")
	switch {
	case !have.exists:
	case p.content == snippets:
		have.checksum, have.text = "sha256:"+checksum, string(answers.Get("text").Text)
	case rest == strings.TrimSpace(string(stat)):
		have.checksum = checksum
	}
	return have, nil
}
