package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// replaceRecord is what the cluster keeps of a node's last replacement, for every controller. The zero value is none.
type replaceRecord struct {
	Format int `json:"format"`
	// OldKeys are the fingerprints of the old machine, NewKey the one that a person has confirmed.
	OldKeys []string `json:"old_keys,omitempty"`
	NewKey  string   `json:"new_key,omitempty"`
	// PoweredOff says that the old machine was told to, Removed that it is out, Admitted that the new one was found fresh.
	PoweredOff bool `json:"powered_off,omitempty"`
	Removed    bool `json:"removed,omitempty"`
	Admitted   bool `json:"admitted,omitempty"`
	// Entries are the node's entries in HA groups ("ID") and rules ("TYPE/ID"), Jobs the replication jobs that were disabled.
	Entries map[string]string `json:"ha_entries,omitempty"`
	Jobs    []string          `json:"replication_jobs,omitempty"`
	// Held are the HA containers that return once the new machine has their replicas.
	Held []string `json:"held_containers,omitempty"`
	// AllowOlder names what the new machine may have in an older version.
	AllowOlder []string `json:"allow_older,omitempty"`
	// FinishedBy is a run.
	FinishedBy string `json:"finished_by,omitempty"`
}

const replaceFormat = 1

func (rec replaceRecord) isOld(fingerprint string) bool {
	return slices.Contains(rec.OldKeys, fingerprint)
}

func replaceRecordPath(node string) string { return "/etc/pve/priv/pxrun-replace-" + node + ".json" }

// readIfThere prints the file $1 of pmxcfs, if it exists.
const readIfThere = `# read a file of the cluster
ls /etc/pve/priv >/dev/null || exit
` + frame.ReadIfPresent

func readClusterFile(ctx context.Context, t module.Target, from, path string) ([]byte, error) {
	out, err := act(ctx, t, from, transport.Command{Script: readIfThere, Argv: []string{path}, Timeout: removeTimeout})
	if err != nil {
		return nil, fmt.Errorf("%s: cannot read %s: %w", from, path, err)
	}
	return []byte(out), nil
}

func readReplaceRecord(ctx context.Context, t module.Target, from, node string) (rec replaceRecord, err error) {
	path := replaceRecordPath(node)
	text, err := readClusterFile(ctx, t, from, path)
	if err != nil || len(text) == 0 {
		return rec, err
	}
	if err := json.Unmarshal(text, &rec); err != nil {
		return rec, fmt.Errorf("%s: %s is damaged; remove it only if the old machine is still in the cluster: %w", from, path, err)
	}
	if rec.Format != replaceFormat {
		return rec, fmt.Errorf("%s: %s has format %d: use the pxrun version that wrote it", from, path, rec.Format)
	}
	return rec, nil
}

// note changes the record.
func (r *replacing) note(ctx context.Context, t module.Target, change func(*replaceRecord)) error {
	r.record.Format = replaceFormat
	change(&r.record)
	text, err := json.Marshal(r.record)
	if err != nil {
		return err
	}
	path := replaceRecordPath(r.node)
	write := transport.Command{Script: "# write a record\n" + safefile.WriteRecord(text), Argv: []string{path}, Stdin: text, Mutates: true}
	if _, err := act(ctx, t, r.from, write); err != nil {
		return fmt.Errorf("%s: cannot write %s: %w", r.from, path, err)
	}
	return nil
}

// noting is a change that only writes the record.
func (r *replacing) noting(id, summary string, change func(*replaceRecord)) module.Change {
	return module.Change{
		ID: r.node + "/" + id, Host: r.from, Action: module.Update, Summary: summary, Impact: module.Impact{Routine: true},
		Apply: func(ctx context.Context, t module.Target) error { return r.note(ctx, t, change) },
	}
}
