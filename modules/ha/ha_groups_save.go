package ha

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed ha_groups_save.md
var groupsSaveDoc string

// The copy is in pmxcfs, so that any node and any later run finds it. It is renamed once it has been compared: rules may change after that.
const (
	savedGroupsFile    = "/etc/pve/priv/pxrun-ha-groups.json"
	archivedGroupsFile = "/etc/pve/priv/pxrun-ha-groups.migrated.json"
)

var savedGroupsProbe = transport.Command{Script: `cd /etc/pve/priv && if [ -e "$1" ]; then cat "$1"; fi`, Argv: []string{savedGroupsFile}, Timeout: commandTimeout}

type groupsSaveArgs struct{}

// Traits implements traits.Declarer.
func (groupsSaveArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 12}
}

func haGroupsSave() module.Module {
	return module.Define(module.Spec{
		Name: "ha_groups_save", Summary: "Save the HA groups before Proxmox VE 9 converts them to rules", Doc: groupsSaveDoc, Scope: module.PerCluster, Serves: true,
		Purpose: module.Procedure,
	}, module.Funcs[groupsSaveArgs, struct{}]{
		Probes: func(t module.Target, _ groupsSaveArgs) []module.Probe { return conversionProbes(t) },
		Plan:   planGroupsSave,
	})
}

func conversionProbes(t module.Target) []module.Probe {
	list := probes(t)
	if len(list) == 0 {
		return nil
	}
	return append(list, module.Probe{Host: list[0].Host, Command: savedGroupsProbe})
}

func planGroupsSave(ctx context.Context, t module.Target, _ groupsSaveArgs) ([]module.Change, error) {
	if b := t.Block(); b != nil && b.Planning {
		return nil, nil // edits during the run cannot be predicted
	}
	if standalone(ctx, t) {
		return nil, nil
	}
	w, err := look(ctx, t)
	if err != nil || w.conversionBegun() {
		return nil, err
	}
	saved, err := readSavedGroups(ctx, t, w.actor)
	groups := groupsOf(w.State)
	if err != nil || reflect.DeepEqual(saved, groups) {
		return nil, err
	}
	change := module.Change{
		ID: "ha/groups/save", Host: w.actor, Action: module.Create, Summary: "save the HA groups to " + savedGroupsFile,
		Imperative: t.Block() != nil, // otherwise an edit would count as something left over on every finished node
		Apply:      func(ctx context.Context, t module.Target) error { return saveGroups(ctx, t, w.actor, groups) },
	}
	if saved != nil {
		change.Action, change.Summary = module.Update, "save the HA groups again: they were edited during the upgrade"
	}
	return []module.Change{change}, nil
}

func readSavedGroups(ctx context.Context, t module.Target, host string) ([]savedGroup, error) {
	text, err := onSavedGroups(ctx, t, host, savedGroupsProbe)
	if err != nil || len(text) == 0 {
		return nil, err
	}
	var groups []savedGroup
	if err := json.Unmarshal(text, &groups); err != nil {
		return nil, fmt.Errorf("%s: %s is damaged; to continue without the saved groups, remove the file: %w", host, savedGroupsFile, err)
	}
	return groups, nil
}

// saveGroups replaces the copy. Without groups it removes it.
func saveGroups(ctx context.Context, t module.Target, host string, groups []savedGroup) error {
	c := transport.Command{Script: `rm -f "$1"`, Argv: []string{savedGroupsFile}, Mutates: true, Timeout: commandTimeout}
	if len(groups) > 0 {
		text, err := json.MarshalIndent(groups, "", "  ")
		if err != nil {
			return err
		}
		text = append(text, '\n')
		c.Script = safefile.WriteRecord(text)
		c.Stdin = text
	}
	_, err := onSavedGroups(ctx, t, host, c)
	return err
}

// onSavedGroups runs a command that reads or writes the copy.
func onSavedGroups(ctx context.Context, t module.Target, host string, c transport.Command) ([]byte, error) {
	r, err := members.Exec(ctx, t, host, c)
	if err != nil {
		return nil, fmt.Errorf("%s: %s: %w", host, savedGroupsFile, err)
	}
	return r.Stdout, nil
}
