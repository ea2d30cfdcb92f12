package pkgarchive

import (
	"cmp"
	_ "embed"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed repack.sh
var repackScript string

const (
	// keptEarlier is how many upgrades stay on record beside the coming one, budget what the archives of each may take.
	keptEarlier = 2
	budget      = 2 << 30
	// What an installation is expected to add, and a new kernel with its modules.
	growth, kernelGrowth = 64 << 20, 1280 << 20
)

// currentFile has the number of the coming upgrade's record, a word for each of its changes, and at last "complete".
const currentFile = Dir + "/current"

// Begin is shell text for the job of an upgrade, before apt: it notes that a run installs. It cannot fail.
func Begin(run string) string {
	return `{ read -r record _ <` + currentFile + ` && begun=` + Dir + `/$record/begun && ` +
		`echo "$(date +%s) $(uname -r)" ` + shellescape.Quote(run) + ` >>"$begun" && sync "$begun"; } 2>/dev/null`
}

// End is the command for an upgrade that has succeeded. Until then a further attempt belongs to the same record.
const End = "rm -f " + currentFile

// HasArchives is a script that succeeds if old versions are kept for the coming upgrade.
const HasArchives = `read -r record _ <` + currentFile + ` && set -- ` + Dir + `/"$record"/*.deb && [ -e "$1" ]`

func changeWords(s packages.State) []string {
	return lists.Map(slices.Concat(s.Upgrade.Installs, s.Upgrade.Removes), func(c packages.Change) string {
		return c.Name + "=" + c.From + "=" + c.To
	})
}

// Secured reports whether all that could be kept for a state's upgrade has been.
func Secured(s packages.State) bool {
	lacking := func(word string) bool { return !slices.Contains(s.WayBack.Current, word) }
	return !lacking("complete") && !slices.ContainsFunc(changeWords(s), lacking)
}

// Reasons say, by package, why it does not go back.
type Reasons map[string]string

// Texts has one for each reason, with its packages.
func (r Reasons) Texts() []string {
	names := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		names[r[name]] = append(names[r[name]], name)
	}
	return lists.Map(slices.Sorted(maps.Keys(names)), func(why string) string {
		return humanize.Few(names[why], 6) + " (" + why + ")"
	})
}

const (
	cephReason = "Ceph's daemons cannot be downgraded safely"
	noSpace    = "not enough space for the old versions in " + Dir
)

// isCeph reports whether a package belongs to Ceph on a host that has its daemons. A mere client may go back.
func (h Host) isCeph(e Entry) bool {
	return cmp.Or(e.Old.Source, h.installed[e.Name].Source) == "ceph" && h.runsCeph()
}

func (h Host) runsCeph() bool {
	installed := func(name string) bool { return h.installed[name].Version != "" }
	return slices.ContainsFunc([]string{"ceph-mon", "ceph-osd", "ceph-mgr", "ceph-mds", "radosgw"}, installed)
}

// ArchivePlan is what is done before an upgrade.
type ArchivePlan struct {
	// Lost are the packages that are not expected to be able to go back.
	Lost Reasons
	// Caveat is what will not be able to, for an upgrade whose packages are not known yet.
	Caveat string
	// Evicted are the runs whose archives make way.
	Evicted []string

	record         Record
	continued      bool // an earlier attempt has begun with this record, so it stays as it is
	wanted, words  []string
	dropped, bared []string // paths that go, and folders that lose their archives
	reserve        int64
	full           bool
}

// PlanArchive decides what to keep for a state's upgrade, whose own checks want some bytes free.
func (h Host) PlanArchive(s packages.State, need int64) ArchivePlan {
	k := ArchivePlan{Lost: Reasons{}, words: changeWords(s)}
	k.record.Number = 1
	earlier := h.upgrades()
	if len(h.Records) > 0 {
		last := h.Records[len(h.Records)-1]
		k.continued = h.happened(last) && Secured(s)
		k.record.Number = last.Number + 1
		if k.continued || !h.happened(last) {
			k.record = last
		}
	}
	earlier = lists.Filter(earlier, func(r Record) bool { return r.Number != k.record.Number })
	earlier = earlier[max(len(earlier)-keptEarlier, 0):]
	free := h.free
	for _, r := range h.Records {
		kept := slices.ContainsFunc(earlier, func(e Record) bool { return e.Number == r.Number })
		if !kept && r.Number != k.record.Number {
			k.dropped = append(k.dropped, r.Path())
			free += r.size
		}
	}
	if !k.continued {
		k.record.Note = h.note(s)
	}
	free = k.evict(h, earlier, free, need, s.Download())
	k.choose(h, free)
	k.full = free < k.reserve
	switch {
	case k.full:
		k.Caveat = "package upgrades (" + noSpace + ")"
	case h.runsCeph():
		k.Caveat = "any upgrade of Ceph (" + cephReason + ")"
	}
	return k
}

func (h Host) note(s packages.State) Note {
	to := map[string]string{}
	for _, c := range s.Upgrade.Installs {
		to[h.key(c.Name, c.Arch)] = c.To
	}
	for name := range h.installed { // the set of a run names a package once for all architectures
		if c, found := s.Upgrade.Find(bare(name)); found && c.From != "" {
			to[name] = c.To
		}
	}
	for _, c := range s.Upgrade.Removes {
		to[h.key(c.Name, c.Arch)] = ""
	}
	n := Note{Debian: s.OS.Codename, ModuleFeatures: h.zfs.module, ToolFeatures: h.zfs.tools}
	n.Newest = newest(s.Boot.Kernels...)
	for _, name := range slices.Sorted(maps.Keys(to)) {
		n.Entries = append(n.Entries, Entry{Name: name, Old: h.installed[name], To: to[name]})
	}
	return n
}

// evict gives up archives, the oldest first, and returns what is free then. Those of the last upgrade go only if the
// upgrade itself needs their space: the coming one may never be installed.
func (k *ArchivePlan) evict(h Host, earlier []Record, free, need, download int64) int64 {
	var wish int64
	adds := download
	for _, e := range k.record.Entries {
		if _, image := imageOf(e.Name); image && e.To != "" {
			adds += kernelGrowth
		}
		if !h.isCeph(e) && !slices.Contains(k.record.Archives, e.File()) {
			wish += e.Old.size
		}
	}
	k.reserve = max(need, adds) + growth
	for i, r := range earlier {
		forArchives := i < len(earlier)-1 && free < k.reserve+wish
		if len(r.Archives) > 0 && (forArchives || free < need) {
			k.bared = append(k.bared, r.Path())
			k.Evicted = append(k.Evicted, r.lastStart().Run)
			free += r.size
		}
	}
	if free < need {
		k.bared = append(k.bared, k.record.Path())
		k.record.Archives = nil
	}
	return free
}

// choose lists the archives to make, the small ones first, and foresees which of them the script has no space for.
func (k *ArchivePlan) choose(h Host, free int64) {
	var used int64
	unwanted := slices.Clone(k.record.Archives)
	bySize := func(a, b Entry) int { return cmp.Compare(a.Old.size, b.Old.size) }
	for _, e := range slices.SortedStableFunc(slices.Values(k.record.Entries), bySize) {
		size := e.Old.size
		switch {
		case h.isCeph(e):
			k.Lost[e.Name] = cephReason
			continue
		case e.Old.Version == "":
			continue
		case slices.Contains(k.record.Archives, e.File()):
			unwanted = slices.DeleteFunc(unwanted, func(file string) bool { return file == e.File() })
		case k.continued || e.Old.torn:
			k.Lost[e.Name] = notKept
			continue
		case free-used-3*size < k.reserve || used+size > budget:
			k.Lost[e.Name] = noSpace
		default:
			used += size / 2
		}
		k.wanted = append(k.wanted, fmt.Sprintln(h.exact(e.Name), e.Old.Version, e.File(), size))
	}
	for _, file := range unwanted {
		file = k.record.Path() + "/" + file
		k.dropped = append(k.dropped, file+".sum", file, file+".local")
	}
}

// AllowsRollback reports whether anything can go back.
func (k ArchivePlan) AllowsRollback() bool {
	if len(k.record.Entries) == 0 {
		return !k.full
	}
	return len(k.Lost) == 0 || slices.ContainsFunc(k.record.Entries, func(e Entry) bool {
		return e.Old.Version != "" && k.Lost[e.Name] == ""
	})
}

//go:embed write_record.sh
var writeRecordFile string

// PrepareCommand is the command that frees space and writes the record. Edited configuration files may hold secrets.
func (k ArchivePlan) PrepareCommand() transport.Command {
	free := `[ $# = 0 ] || rm -rf -- "$@"`
	for _, dir := range k.bared {
		free += "\nrm -rf " + dir + "/*.sum " + dir + "/*.deb " + dir + "/work"
	}
	c := transport.Command{Argv: k.dropped, Mutates: true, Timeout: 2 * time.Minute}
	if k.continued {
		c.Script = "# note the versions before an upgrade\nset -e\n" + free + "\n"
		return c
	}
	c.Script = shellfile.Fill(writeRecordFile, "end", End, "free", free, "record", k.record.Path(), "dir", Dir, "current", currentFile) + "\n"
	note, _ := json.Marshal(k.record.Note) //nolint:errchkjson // only strings
	c.Stdin = fmt.Appendf(note, "\n%d %s\n%s", k.record.Number, strings.Join(k.words, " "), strings.Join(k.wanted, ""))
	return c
}

// RepackCommand is the command that builds the archives from the installed files after PrepareCommand, if one is needed.
func (k ArchivePlan) RepackCommand() (transport.Command, bool) {
	return transport.Command{
		Script: repackScript, Env: map[string]string{"LC_ALL": "C"}, Mutates: true,
		Argv: []string{k.record.Path(), strconv.FormatInt(k.reserve, 10), strconv.FormatInt(budget, 10)},
	}, !k.continued
}

// Failures takes the output of RepackCommand.
func Failures(output string) Reasons {
	failed := Reasons{}
	for line := range strings.Lines(output) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "failed "); ok {
			name, why, _ := strings.Cut(rest, " ")
			failed[bare(name)] = why
		}
	}
	return failed
}
