package moves

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// SyncedAt is the time of a volume's newest replication snapshot on a node; zero if none is seen there.
func SyncedAt(ctx context.Context, t module.Target, storages []config.Section, node string, v guest.Volume) (newest time.Time) {
	s, _ := config.FindSection(storages, v.Storage)
	if s.Type != "zfspool" || !v.Replicate {
		return newest
	}
	names, _ := module.Remember(t, "replicas "+node, module.UntilWrite, func() (string, error) {
		const script = `all=$(zfs list -H -t snapshot -o name) || exit; printf '%s\n' "$all" | grep -F @__replicate_; :`
		listed, err := members.Exec(ctx, t, node, transport.Command{Script: script, Timeout: 2 * time.Minute})
		if err != nil {
			t.Warn(node, fmt.Sprintf("cannot list the replicas on this node. Fix this before you abandon a guest or accept a loss of data: %v", err))
		}
		return listed.Out(), nil // the failure is remembered too
	})
	for name := range strings.FieldsSeq(names) { // POOL/VOLUME@__replicate_JOB_SECONDS__
		rest, ours := strings.CutPrefix(name, s.Values["pool"]+"/"+v.Name()+"@__replicate_")
		_, seconds, _ := strings.Cut(strings.TrimRight(rest, "_"), "_")
		if n, err := strconv.ParseInt(seconds, 10, 64); ours && err == nil && n > newest.Unix() {
			newest = time.Unix(n, 0)
		}
	}
	return newest
}

// DescribeReplica names a guest's replica on a node, with the date of its oldest disk; "" if none is seen there.
func DescribeReplica(ctx context.Context, t module.Target, storages []config.Section, node string, g guest.Guest) string {
	var oldest time.Time
	for _, v := range g.Volumes {
		if at := SyncedAt(ctx, t, storages, node, v); !at.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at
		}
	}
	if oldest.IsZero() {
		return ""
	}
	return fmt.Sprintf("its replica on %s from %s", node, oldest.UTC().Format("2006-01-02 15:04 MST"))
}
