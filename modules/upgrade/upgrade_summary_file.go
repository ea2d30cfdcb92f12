package upgrade

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// After an upgrade, a host's packages no longer show what was installed. So the module upgrade stores a summary in a file
// on the host. Each later read of the packages includes that file, as packages.State.Summary.

type upgradeSummary struct {
	Run      string            `json:"run"`
	Packages []packages.Change `json:"packages"`
	Kept     []string          `json:"kept,omitempty"` // modified configuration files that dpkg did not replace
}

// writeUpgradeSummary stores done, the latest installation, merged with earlier, which is what the same run had installed
// before, for example before a resume. The task's outputs are read from this summary.
func writeUpgradeSummary(ctx context.Context, t module.Target, earlier, done upgradeSummary) error {
	for _, c := range earlier.Packages {
		if !slices.ContainsFunc(done.Packages, func(d packages.Change) bool { return d.Name == c.Name }) {
			done.Packages = append(done.Packages, c)
		}
	}
	done.Kept = lists.AppendNew(done.Kept, earlier.Kept...)
	text, err := json.Marshal(done)
	if err != nil {
		return err
	}
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	if err := conn.Put(ctx, transport.File{Path: summaryFile, Content: bytes.NewReader(text), Mode: 0o644}); err != nil {
		t.Warn(t.Host().Name, "cannot write the upgrade summary to "+summaryFile+": "+err.Error())
	}
	return nil
}

// readOutcome reads the host's packages and this run's upgrade summary. The summary is empty if another run made the
// last upgrade.
func readOutcome(ctx context.Context, t module.Target) (packages.State, upgradeSummary, error) {
	s, err := readPackages(ctx, t)
	return s, summaryOfRun(t, s), err
}

func summaryOfRun(t module.Target, s packages.State) (done upgradeSummary) {
	if json.Unmarshal(s.Summary, &done) != nil || done.Run != t.Run() || done.Run == "" {
		done = upgradeSummary{} // none, or cut off by a full disk
	}
	return done
}
