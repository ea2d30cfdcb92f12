package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// Backups are those of one storage.
type Backups struct {
	// Key is the fingerprint of the key that the cluster has for the storage.
	Key  string   `json:"key,omitempty"`
	List []Backup `json:"list,omitempty"`
	// Unread says why the list, or a config in it, is missing.
	Unread string `json:"unread,omitempty"`
}

// Backup is a finished backup. Verification is "ok", "failed" or "", and Key the fingerprint of an encrypted one.
type Backup struct {
	Guest        int       `json:"guest"`
	Kind         string    `json:"kind"`
	Time         time.Time `json:"time"`
	Size         int64     `json:"size"`
	Verification string    `json:"verification,omitempty"`
	Key          string    `json:"key,omitempty"`
	Config       string    `json:"config,omitempty"`
	// Node is the one that its notes name.
	Node string `json:"node,omitempty"`
	// Settings are those of the whole config, as a census has them.
	Settings Fields `json:"settings,omitempty"`
}

const (
	// KeptBackups is how many of each guest's newest backups are read, besides the one that a recovery would choose.
	KeptBackups = 3
	extractions = 4 // at once: each starts a program on the node
)

// ReadBackups adds the backups on servers and in shared folders. That takes a call for each backup. conn leads to From.
func (s *Snapshot) ReadBackups(ctx context.Context, conn transport.Conn, connect Connect) error {
	s.Backups = map[string]Backups{}
	sections, _ := config.ParseSections([]byte(s.Files["storage.cfg"])) // this package has written it
	elsewhere := func(string) bool { return false }                     // a drill can use the cluster's own servers
	for _, one := range storage.Outliving(sections, elsewhere) {
		if one.Is("disable") {
			continue
		}
		b, err := s.backupsOn(ctx, conn, connect, one)
		if err != nil {
			b.Unread = err.Error()
			s.Notes = append(s.Notes, fmt.Sprintf("not all backups on %s could be read: %v", one.ID, err))
		}
		s.Backups[one.ID] = b
	}
	return context.Cause(ctx)
}

func (s *Snapshot) backupsOn(ctx context.Context, conn transport.Conn, connect Connect, on config.Section) (out Backups, err error) {
	allowed := on.List("nodes")
	node, found := lists.Find(s.Nodes, func(n Node) bool { return n.Online && (len(allowed) == 0 || slices.Contains(allowed, n.Name)) })
	if !found {
		return out, fmt.Errorf("none of the storage's nodes is reachable: %s", on.Value("nodes"))
	}
	if node.Name != s.From {
		if conn, err = connect(ctx, node.Name, node.Address); err != nil {
			return out, err
		}
	}
	var entry map[string]any
	if err := api.Do(ctx, conn, api.Get(api.Join("/storage", on.ID), nil), &entry); err != nil {
		return out, err
	}
	if key, ok := entry["encryption-key"]; ok { // the key itself is in another file
		out.Key = fmt.Sprint(key)
	}
	all, err := storage.ReadBackups(ctx, conn, node.Name, on.ID)
	if err != nil {
		return out, err
	}
	kept := fewBackups(all)
	nodes := lists.Map(s.Nodes, func(n Node) string { return n.Name })
	out.List = make([]Backup, len(kept))
	work := pool.New().WithErrors().WithFirstError().WithMaxGoroutines(extractions)
	for i, b := range kept {
		work.Go(func() error {
			call := api.Get(api.Join("/nodes", node.Name, "vzdump", "extractconfig"), url.Values{"volume": {b.Volume}})
			call.Timeout, call.SecretAnswer = storage.ListTimeout, true
			var text string
			err := api.Do(ctx, conn, call, &text)
			out.List[i] = Backup{
				Guest: b.Guest, Kind: b.Kind, Time: b.Time.UTC(), Size: b.Size, Key: b.Key, Config: keepBackupConfig(b.Kind, text),
				Verification: cmp.Or(map[bool]string{true: "ok"}[b.Verified], map[bool]string{true: "failed"}[b.Damaged]),
				Settings:     settingsOf(b.Kind, text),
				Node:         storage.NodeInNotes(b.Notes, guestconf.Parse(guest.Kind(b.Kind), text).Name(), nodes),
			}
			return err
		})
	}
	return out, work.Wait()
}

// fewBackups are the newest backups of each guest, and the one that a recovery would choose.
func fewBackups(all []storage.Backup) (kept []storage.Backup) {
	byGuest := map[int][]storage.Backup{}
	for _, b := range all {
		byGuest[b.Guest] = append(byGuest[b.Guest], b)
	}
	for _, backups := range byGuest {
		slices.SortFunc(backups, func(a, b storage.Backup) int { return b.Time.Compare(a.Time) })
		chosen, _ := storage.Choose(backups, time.Time{}, false)
		for i, b := range backups {
			if i < KeptBackups || b.Volume == chosen.Volume {
				kept = append(kept, b)
			}
		}
	}
	slices.SortFunc(kept, func(a, b storage.Backup) int { return strings.Compare(a.Volume, b.Volume) })
	return kept
}

// restoreLines are what a recovery needs besides keepConfig: the disks in the backup, and the guest's addresses.
var restoreLines = lazy.Compile(`(?m)^(#qmdump#map:[\w.:-]+|ipconfig\d+: [\w.,:=/]+)\n`)

func keepBackupConfig(kind, text string) string {
	return keepConfig(guest.Kind(kind), text) + strings.Join(restoreLines.FindAllString(text+"\n", -1), "")
}
