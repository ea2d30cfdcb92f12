package ceph

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// NotePrefix starts the keys in the monitors' store under which an upgrade keeps what it has to restore.
const NotePrefix = "pxrun/upgrade/"

// RestartOrder is the order in which the kinds of daemons move to a new release.
var RestartOrder = []string{"mon", "mgr", "osd", "mds"}

// Running is what the monitors know about the daemons' processes, whose versions may differ from the installed ones.
type Running struct {
	Status *Status
	Map    *OSDMap
	// Processes are in RestartOrder. Ceph forgets stopped managers and metadata servers; OSDs that are down and out are left out.
	Processes     []Process
	ActiveManager string
	// MonRelease is min_mon_release, OSDRelease is require_osd_release.
	MonRelease, OSDRelease string
	// Modules are the manager's enabled modules, Services the addresses of those that serve requests.
	Modules     []string
	Services    map[string]string
	Filesystems []MDSMap
	// Notes are the entries below NotePrefix, by their full keys.
	Notes map[string]string
	// Versions counts daemons by kind and version banner, also kinds that Proxmox VE does not manage, such as rgw.
	Versions Versions
	// FileStore are the OSDs that use that back end.
	FileStore []string
}

// Process is a daemon with the version that it last started with.
type Process struct {
	Kind, ID, Version string
	Up                bool
}

func (p Process) String() string { return p.Kind + "." + p.ID }

// Unit is its systemd unit.
func (p Process) Unit() string { return "ceph-" + p.Kind + "@" + p.ID }

// MDSMap is a file system with the metadata servers that work for it.
type MDSMap struct {
	Name    string `json:"fs_name"`
	MaxMDS  int    `json:"max_mds"`
	Ranks   []int  `json:"in"`
	Options struct {
		StandbyReplay bool `json:"allow_standby_replay"`
	} `json:"flags_state"`
	Servers map[string]struct {
		Name  string `json:"name"`
		Rank  int    `json:"rank"`
		State string `json:"state"`
	} `json:"info"`
}

// Leader is the metadata server that is active in rank 0; "" if none is.
func (m MDSMap) Leader() string {
	for _, s := range m.Servers {
		if s.Rank == 0 && s.State == "up:active" {
			return s.Name
		}
	}
	return ""
}

// Single reports whether one metadata server does all the work and no other follows it.
func (m MDSMap) Single() bool { return len(m.Ranks) == 1 && len(m.Servers) == 1 && m.Leader() != "" }

// ProbeRunning is the command whose output ParseRunning reads.
func ProbeRunning() transport.Command {
	questions := []Question{Ask("active", "mgr stat"), Ask("versions", "versions"), NotesQuestion("notes")}
	return Query(append(questionsAbout(RestartOrder...), questions...)...)
}

// NotesQuestion asks for the entries below NotePrefix.
func NotesQuestion(name string) Question {
	return Question{Name: name, Prefix: "config-key dump", Key: NotePrefix}
}

// ProbeKind is the command whose output ParseKind reads. Waits repeat it, so it asks only what concerns one kind of daemon.
func ProbeKind(kind string) transport.Command { return Query(questionsAbout(kind)...) }

func questionsAbout(kinds ...string) []Question {
	maps := map[string][]Question{"osd": {Ask("dump", "osd dump")}, "mds": {Ask("fs", "fs dump")}}
	questions := []Question{Ask("status", "status")}
	for _, kind := range kinds {
		questions = append(append(questions, Ask(kind, kind+" metadata")), maps[kind]...)
	}
	return questions
}

// answerReader decodes answers, and keeps the first error.
type answerReader struct {
	Answers
	err error
}

func (a *answerReader) decode(name string, into any) {
	body := a.Text(name)
	switch {
	case a.err != nil:
	case a.Answers[name].Hung():
		a.err = fmt.Errorf("ceph: query %q timed out (check: ceph -s; uptime)", name)
	case a.Failure(name) != "":
		a.err = fmt.Errorf("ceph: query %q failed: %s", name, a.Failure(name))
	default:
		// Some answers span lines whatever the format.
		start := max(0, strings.Index(body, "\n"+string(JSONOf(body))))
		if err := json.NewDecoder(strings.NewReader(unread.FiniteJSON(body[start:]))).Decode(into); err != nil {
			a.err = fmt.Errorf("query %q: %w", name, unread.Output("ceph", body[start:]))
		}
	}
}

// ParseRunning reads the output of ProbeRunning.
func ParseRunning(out []byte) (*Running, error) {
	var r Running
	var stat json.RawMessage
	a := &answerReader{Answers: ParseAnswers(string(out))}
	r.add(a, RestartOrder...)
	a.decode("notes", &r.Notes)
	a.decode("versions", &r.Versions)
	a.decode("active", &stat)
	if a.err == nil {
		r.ActiveManager, a.err = ParseActiveManager(string(stat))
	}
	if a.err != nil {
		return nil, a.err
	}
	return &r, nil
}

// ParseKind reads the output of ProbeKind: the status, the processes of that kind, and the map that they belong to.
func ParseKind(out []byte, kind string) (*Running, error) {
	var r Running
	a := &answerReader{Answers: ParseAnswers(string(out))}
	if r.add(a, kind); a.err != nil {
		return nil, a.err
	}
	return &r, nil
}

// add reads the status and all that concerns some kinds of daemons.
func (r *Running) add(a *answerReader, kinds ...string) {
	var fields struct {
		OSDRelease string `json:"require_osd_release"`
		MonMap     struct {
			Release string `json:"min_mon_release_name"`
		}
		MgrMap struct {
			Modules  []string
			Services map[string]string
		}
		Filesystems []struct{ MDSMap MDSMap }
	}
	var status, dump json.RawMessage
	a.decode("status", &status)
	a.decode("status", &fields)
	if a.err == nil {
		r.Status, a.err = ParseStatus(status)
	}
	if slices.Contains(kinds, "osd") {
		a.decode("dump", &dump)
		a.decode("dump", &fields)
		if a.err == nil {
			r.Map, a.err = ParseDump(dump)
		}
	}
	if slices.Contains(kinds, "mds") {
		a.decode("fs", &fields)
	}
	r.MonRelease, r.OSDRelease = fields.MonMap.Release, fields.OSDRelease
	r.Modules, r.Services = fields.MgrMap.Modules, fields.MgrMap.Services
	for _, f := range fields.Filesystems {
		r.Filesystems = append(r.Filesystems, f.MDSMap)
	}
	for _, kind := range kinds {
		r.addProcesses(a, kind)
	}
}

func (r *Running) addProcesses(a *answerReader, kind string) {
	var list []struct {
		Name    string `json:"name"`
		OSD     int    `json:"id"`
		Version string `json:"ceph_version_short"`
		Store   string `json:"osd_objectstore"`
	}
	a.decode(kind, &list)
	for _, d := range list {
		p := Process{Kind: kind, ID: d.Name, Version: d.Version, Up: kind != "mon" || r.Status.InQuorum(d.Name)}
		if kind == "osd" {
			if d.Store == "filestore" {
				r.FileStore = append(r.FileStore, "osd."+strconv.Itoa(d.OSD))
			}
			o, _ := r.Map.OSD(d.OSD)
			if !o.Up && !o.In {
				continue
			}
			p.ID, p.Up = strconv.Itoa(d.OSD), o.Up
		}
		r.Processes = append(r.Processes, p)
	}
}

// Runs reports whether a daemon is up on a release.
func (r *Running) Runs(daemon Process, release string) bool {
	return slices.ContainsFunc(r.Processes, func(p Process) bool {
		return p.Kind == daemon.Kind && p.ID == daemon.ID && p.Up && ReleaseOf(p.Version) == release
	})
}

// Outdated are the daemons that last started with another release, in the order of their restart.
func (r *Running) Outdated(release string) []Process {
	return slices.DeleteFunc(r.InOrder(), func(p Process) bool { return ReleaseOf(p.Version) == release })
}

// InOrder are all daemons in the order of a restart. The active manager and metadata servers are the last of their
// kind, so that each fails over once, to a daemon that has restarted.
// Ceph recommends this in doc/cephfs/upgrading.rst. Standbys need not stop: each has its own CompatSet (FSMap.cc).
func (r *Running) InOrder() []Process {
	place := func(p Process) int {
		n := 2 * slices.Index(RestartOrder, p.Kind)
		if p.Kind == "mgr" && p.ID == r.ActiveManager ||
			p.Kind == "mds" && slices.ContainsFunc(r.Filesystems, func(m MDSMap) bool { return m.Leader() == p.ID }) {
			n++
		}
		return n
	}
	return slices.SortedStableFunc(slices.Values(r.Processes), func(a, b Process) int { return place(a) - place(b) })
}

// ParseActiveManager returns the name in the output of "ceph mgr stat". The name is empty if no manager is active.
func ParseActiveManager(stat string) (string, error) {
	match := activeName.FindStringSubmatch(stat)
	if match == nil {
		return "", unread.Output("ceph mgr stat -f json", stat)
	}
	return match[1], nil
}

// activeName also finds the name if a script has joined warnings and the JSON text into one line.
var activeName = lazy.Compile(`"active_name":\s*"([^"]*)"`)
