package storage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// unmanaged are the types that Proxmox VE knows and pxrun does not create, with what storage.cfg leaves unsaid about them (libpve-storage-perl
// 8.3 to 9.1.7: @SHARED_STORAGE in Storage/Plugin.pm, and plugindata of each type). GlusterFS ended with version 8. DRBD is a plugin, of which
// Proxmox VE knows only that it is shared.
var unmanaged = map[string]Kind{
	"zfs":         {Shared: true, Normal: []string{"images"}},
	"iscsidirect": {Shared: true, Normal: []string{"images"}},
	"glusterfs":   {Shared: true, Normal: []string{"images"}},
	"drbd":        {Shared: true},
	"btrfs":       {Normal: []string{"images", "rootdir"}},
	"esxi":        {Normal: []string{"import"}},
}

func defaultsOf(s config.Section) (Kind, bool) {
	if k, ok := kinds[s.Type]; ok {
		return k, true
	}
	k, ok := unmanaged[s.Type]
	return k, ok
}

// Content is what a storage holds, sorted. It is empty if only the storage's plugin knows.
func Content(s config.Section) []string {
	if content := s.List("content"); len(content) > 0 {
		return content
	}
	k, _ := defaultsOf(s)
	return k.Normal
}

// Generic is the content type that includes a volume type of Proxmox VE 9.3 (pve-storage, Common.pm, generic_vtype); otherwise content itself.
func Generic(content string) string {
	switch content {
	case "vm-vol", "vm-state":
		return "images"
	case "ct-vol":
		return "rootdir"
	}
	return content
}

// Lacks reports whether a list of content types is known to exclude one. For "images", that means a VM's disks.
func Lacks(held []string, content string) bool {
	return len(held) > 0 && !slices.ContainsFunc(held, func(h string) bool {
		return h == content || h == Generic(content) || Generic(h) == content && h != "vm-state"
	})
}

// UnknownContent is the first content type that pxrun does not know, or "". It may be a new name for some volumes, as vm-vol was.
func UnknownContent(held []string) string {
	known := []string{"images", "rootdir", "iso", "vztmpl", "backup", "snippets", "import", "none"}
	return lists.First(held, func(h string) bool { return !slices.Contains(known, Generic(h)) })
}

// Rejects reports whether a storage is known not to hold a kind of content.
func Rejects(s config.Section, content string) bool { return Lacks(Content(s), content) }

// Shared reports whether all nodes are known to see the same on a storage.
func Shared(s config.Section) bool {
	k, _ := defaultsOf(s)
	return k.Shared || s.Is("shared")
}

// NodeLocal reports whether each node is known to have its own volumes on a storage. A plugin can declare its whole type shared, so its
// storage is neither NodeLocal nor Shared until storage.cfg or AskDefaults says which.
func NodeLocal(s config.Section) bool {
	_, known := defaultsOf(s)
	_, stated := s.Values["shared"]
	return (known || stated) && !Shared(s)
}

// Incomplete reports whether a storage leaves its sharing or its content to a plugin's defaults.
func Incomplete(s config.Section) bool { return !Shared(s) && !NodeLocal(s) || len(Content(s)) == 0 }

// AskDefaults fills in the sharing and content of Incomplete storages from a node, which has the plugins loaded. A storage that it does not
// confirm to be shared counts as local, after an error too. It may start Perl: do not poll with it.
func AskDefaults(ctx context.Context, conn transport.Conn, sections []config.Section) error {
	var listed []listedStorage
	err := api.Do(ctx, conn, api.Get("/storage", nil), &listed)
	if err == nil && listed == nil {
		err = errors.New("the response is empty")
	}
	for _, s := range sections {
		if !Incomplete(s) {
			continue
		}
		if !Shared(s) {
			s.Values["shared"] = "0"
		}
		if actual, ok := lists.Find(listed, func(l listedStorage) bool { return l.ID == s.ID }); ok {
			s.Values["content"] = actual.Content
			if config.Bool(strings.Trim(string(actual.Shared), `"`)) {
				s.Values["shared"] = "1"
			}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot query the defaults of storage plugins: %w", err)
	}
	return nil
}

type listedStorage struct {
	ID      string          `json:"storage"`
	Content string          `json:"content"`
	Shared  json.RawMessage `json:"shared"`
}
