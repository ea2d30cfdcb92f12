package storage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const jobsFile = "/etc/pve/jobs.cfg"

// backupOptions are the options of vzdump that a job may have. The number says what they take.
var backupOptions = map[string]pvetool.Option{
	"vmid": {}, "node": {}, "all": {Kind: pvetool.Bool}, "stdexcludes": {Kind: pvetool.Bool}, "compress": {Check: pvetool.OneOf("0", "1", "gzip", "lzo", "zstd")},
	"pigz": {Kind: pvetool.Int}, "zstd": {Kind: pvetool.Int}, "quiet": {Kind: pvetool.Bool}, "mode": {Check: pvetool.OneOf("snapshot", "suspend", "stop")},
	"exclude": {}, "exclude-path": {Array: true}, "mailto": {}, "mailnotification": {Check: pvetool.OneOf("always", "failure")}, "tmpdir": {}, "dumpdir": {}, "script": {},
	"storage": {}, "bwlimit": {Kind: pvetool.Int}, "ionice": {Kind: pvetool.Int}, "performance": {}, "lockwait": {Kind: pvetool.Int}, "stopwait": {Kind: pvetool.Int},
	"prune-backups": {Check: noBlankInKeys}, "remove": {Kind: pvetool.Bool}, "pool": {}, "notes-template": {}, "protected": {Kind: pvetool.Bool}, "fleecing": {},
	"notification-mode": {Check: pvetool.OneOf("auto", "legacy-sendmail", "notification-system")}, "pbs-change-detection-mode": {Check: pvetool.OneOf("legacy", "data", "metadata")},
	"stop": {Kind: pvetool.Bool},
}

// jobOnly are the options of a job beside those of vzdump.
var jobOnly = map[string]pvetool.Option{
	"schedule": {Check: checkSchedule}, "comment": {}, "enabled": {Kind: pvetool.Bool}, "repeat-missed": {Kind: pvetool.Bool},
	"starttime": {}, "dow": {},
}

// scheduled turns starttime and dow, which are deprecated, into a schedule.
func scheduled(given map[string]string) (map[string]string, error) {
	values := maps.Clone(given)
	delete(values, "starttime")
	delete(values, "dow")
	switch start := given["starttime"]; {
	case start == "" && given["dow"] != "":
		return nil, pvetool.Invalid("starttime", "missing property - 'dow' requires this property")
	case start != "" && given["schedule"] != "":
		return nil, pvetool.Invalid("starttime", "'starttime' and 'schedule' cannot both be set")
	case start != "":
		values["schedule"] = strings.TrimSpace(strings.TrimPrefix(given["dow"], "mon,tue,wed,thu,fri,sat,sun") + " " + start)
	}
	return values, nil
}

func backupJobOptions(more ...string) map[string]pvetool.Option {
	known := maps.Clone(backupOptions)
	maps.Copy(known, jobOnly)
	for _, name := range more {
		known[name] = pvetool.Option{}
	}
	return known
}

// readBackupJobs reads the backup jobs of jobs.cfg, and what else stands there.
func readBackupJobs(v *vfs.View) []pvetool.Section {
	raw, _ := v.ReadFile(jobsFile) // none is fine
	return parseJobs(raw)
}

func (n *Node) changeBackupJobs(ctx context.Context, p *machine.Proc, edit func([]pvetool.Section) ([]pvetool.Section, error)) error {
	return n.n.Locked(ctx, p.View(), p.Stderr, "file-jobs_cfg", func() error {
		sections, err := edit(readBackupJobs(p.View()))
		if err != nil {
			return err
		}
		for _, s := range sections {
			normaliseParts(s.Values)
		}
		return cluster.ReplaceFile(p.View(), jobsFile, formatJobs(sections, map[string][]string{"vzdump": {"schedule"}}))
	})
}

// verify is vzdump's check of a set of options.
func verify(values map[string]string, complete bool) error {
	_, all := values["all"]
	all = all && values["all"] != "0"
	switch {
	case all && values["vmid"] != "":
		return pvetool.Invalid("all", "option conflicts with option 'vmid'")
	case values["exclude"] != "" && values["vmid"] != "":
		return pvetool.Invalid("exclude", "option conflicts with option 'vmid'")
	case values["pool"] != "" && values["vmid"] != "":
		return pvetool.Invalid("pool", "option conflicts with option 'vmid'")
	}
	if values["exclude"] != "" && values["pool"] == "" {
		values["all"], all = "1", true
	}
	if complete && !all && values["vmid"] == "" && values["pool"] == "" {
		return pvetool.Invalid("vmid", "property is missing")
	}
	return nil
}

func (n *Node) createBackupJob(ctx context.Context, p *machine.Proc, values map[string]string) error {
	values, err := scheduled(values)
	if err != nil {
		return err
	}
	id := values["id"]
	if id == "" {
		id = fmt.Sprintf("backup-%08x-%04x", n.n.Machine().Now().Unix(), len(readBackupJobs(p.View())))
	}
	delete(values, "id")
	if values["schedule"] == "" {
		return pvetool.Invalid("schedule", "neither 'starttime' nor 'schedule' were set")
	}
	values["enabled"] = cmp.Or(values["enabled"], "1")
	if err := verify(values, true); err != nil {
		return err
	}
	maps.DeleteFunc(values, func(_, v string) bool { return v == "" })
	err = n.changeBackupJobs(ctx, p, func(jobs []pvetool.Section) ([]pvetool.Section, error) {
		if slices.ContainsFunc(jobs, func(s pvetool.Section) bool { return s.ID == id }) {
			return nil, fmt.Errorf("Job '%s' already exists", id) //nolint:revive,staticcheck // Proxmox's words
		}
		return append(jobs, pvetool.Section{Type: "vzdump", ID: id, Values: values}), nil
	})
	if err == nil {
		n.noteJob(id, func(s map[string]any) { s["state"], s["time"] = "created", n.n.Machine().Now().Unix() })
	}
	return err
}

func (n *Node) updateBackupJob(ctx context.Context, p *machine.Proc, id string, values map[string]string) error {
	values, err := scheduled(values)
	if err != nil {
		return err
	}
	remove := perl.List(values["delete"])
	delete(values, "delete")
	if len(values)+len(remove) == 0 {
		return errors.New("no options specified")
	}
	if err := verify(maps.Clone(values), false); err != nil {
		return err
	}
	err = n.changeBackupJobs(ctx, p, func(jobs []pvetool.Section) ([]pvetool.Section, error) {
		i := slices.IndexFunc(jobs, func(s pvetool.Section) bool { return s.ID == id && s.Type == "vzdump" })
		if i < 0 {
			return nil, errors.New("no such vzdump job")
		}
		job := jobs[i].Values
		for _, key := range remove {
			if _, known := backupJobOptions()[key]; !known {
				return nil, pvetool.Invalid("delete", "unknown option '"+key+"'")
			}
			delete(job, key)
		}
		maps.Copy(job, values)
		replaceSelection(job, values)
		if err := verify(job, true); err != nil {
			return nil, err
		}
		maps.DeleteFunc(job, func(_, v string) bool { return v == "" })
		return jobs, nil
	})
	_, schedule := values["schedule"]
	_, enabled := values["enabled"]
	if err == nil && (schedule || enabled) {
		n.noteJob(id, func(s map[string]any) { s["updated"] = n.n.Machine().Now().Unix() })
	}
	return err
}

// replaceSelection lets a new way to choose guests take the place of the old one.
func replaceSelection(job, values map[string]string) {
	var gone []string
	switch {
	case values["vmid"] != "":
		gone = []string{"all", "exclude", "pool"}
	case values["all"] == "1":
		gone = []string{"vmid", "pool"}
	case job["pool"] != "":
		gone = []string{"vmid", "all", "exclude"}
	}
	for _, key := range gone {
		delete(job, key)
	}
}

func (n *Node) deleteBackupJob(ctx context.Context, p *machine.Proc, id string) error {
	err := n.changeBackupJobs(ctx, p, func(jobs []pvetool.Section) ([]pvetool.Section, error) {
		rest := slices.DeleteFunc(slices.Clone(jobs), func(s pvetool.Section) bool { return s.ID == id && s.Type == "vzdump" })
		if len(rest) == len(jobs) {
			return nil, fmt.Errorf("%w", pvetool.Invalid("id", "No such job '"+id+"'")) // over HTTPS, its status is 500
		}
		return rest, nil
	})
	if err == nil {
		_ = n.n.Machine().FS.Remove(jobStateFile(id)) // it is cleaned up with the next round otherwise
	}
	return err
}

func jobStateFile(id string) string { return "/var/lib/pve-manager/jobs/vzdump-" + id + ".json" }

// noteJob edits the node's state of a job.
func (n *Node) noteJob(id string, edit func(map[string]any)) {
	v := n.n.Machine().FS.View
	state := map[string]any{}
	if raw, err := v.ReadFile(jobStateFile(id)); err == nil {
		_ = json.Unmarshal(raw, &state) // a broken file is one without a state
	}
	edit(state)
	raw, err := json.Marshal(state)
	if err != nil {
		return
	}
	_ = v.MkdirAll(path.Dir(jobStateFile(id)), 0o755) // as with the file itself, a full disk loses it
	_ = v.WriteFile(jobStateFile(id), raw, 0o644)
}

// backupProperties are the options of a job that have parts.
var backupProperties = map[string]property{"fleecing": {bare: "enabled"}, "performance": {}, "prune-backups": {}}

// noBlankInKeys checks a property string, which Proxmox splits at commas without trimming.
func noBlankInKeys(text string) string {
	if strings.Contains(text, ", ") {
		return "invalid format - format error"
	}
	return ""
}

// backupParts takes such an option apart.
func backupParts(name, text string) map[string]string {
	parts := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, named := strings.Cut(part, "=")
		if !named {
			key, value = backupProperties[name].bare, part
		}
		if key == "enabled" || key == "keep-all" {
			value, _ = pvetool.Option{Kind: pvetool.Bool}.Normalise(value)
		}
		parts[key] = value
	}
	return parts
}

// normaliseParts gives such options the form in which Proxmox writes them.
func normaliseParts(values map[string]string) {
	for name, q := range backupProperties {
		if text, ok := values[name]; ok {
			values[name] = q.join(backupParts(name, text))
		}
	}
}

// backupJobObject is a job as the API shows it.
func backupJobObject(s pvetool.Section) pvetool.Object {
	o, known := pvetool.Object{"id": s.ID, "type": "vzdump"}, backupJobOptions()
	for key, value := range s.Values {
		number, err := strconv.Atoi(value)
		_, parted := backupProperties[key]
		switch {
		case parted:
			o[key] = partsObject(backupParts(key, value))
		case known[key].Array:
			o[key] = s.List(key)
		case err == nil && known[key].Kind != pvetool.String:
			o[key] = number
		default:
			o[key] = value
		}
	}
	return o
}

// backUpDue runs the jobs whose time has come round, for the guests of this node.
func (n *Node) backUpDue() {
	v := n.n.Machine().FS.View
	for _, s := range readBackupJobs(v) {
		wait, err := period(s.Values["schedule"])
		if s.Type != "vzdump" || err != nil {
			continue
		}
		if _, seen := v.Stat(jobStateFile(s.ID)); seen != nil {
			n.noteJob(s.ID, func(st map[string]any) { st["state"], st["time"] = "created", n.n.Machine().Now().Unix() })
		}
		n.w.mu.Lock()
		last, known := n.runs["backup "+s.ID]
		if !known {
			last = run{tried: n.elapsed()}
		}
		due := n.elapsed()-last.tried >= wait && s.Values["enabled"] != "0" && (s.Values["node"] == "" || s.Values["node"] == n.n.Name())
		if due {
			last.tried = n.elapsed()
		}
		n.runs["backup "+s.ID] = last
		n.w.mu.Unlock()
		if due {
			n.runBackupJob(s)
		}
	}
}
