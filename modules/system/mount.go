package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
)

//go:embed mount.md
var mountDoc string

const fstab = "/etc/fstab"

type mountArgs struct {
	Path    string   `hcl:"path" doc:"Mount point, created if missing."`
	Source  string   `hcl:"source,optional" doc:"UUID=…, LABEL=…, a device or a share." example:"192.0.2.40:/export/iso"`
	Type    string   `hcl:"type,optional" doc:"The type of the file system." example:"nfs"`
	Options []string `hcl:"options,optional" doc:"The mount options."`
	Ensure  string   `hcl:"ensure,optional" doc:"The desired state. Removal unmounts, and deletes the fstab entry." default:"present" oneof:"present absent"`

	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Unmount or restrict the mount although these items use it. Copy their names from the error message." example:"[\"account www-data\"]"`
}

// Share tells a recovery of a file system on the network, which may hold backups.
func (a mountArgs) Share() (storage.Share, bool) {
	share := storage.Share{Type: a.Type, Source: a.Source, Options: strings.Join(a.Options, ","), Path: path.Clean(a.Path)}
	return share, a.Ensure != "absent" && slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph"}, a.Type)
}

// Traits implements traits.Declarer.
func (mountArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Storages,
		Rank:      5,
		Effects:   forecast.Mounts | forecast.Devices,
		AlsoMakes: []traits.Ref{{Thing: traits.Path, In: "path"}},
		Part:      traits.BeforeRestore,
	}
}

var (
	systemMount = lazy.Compile(`^/((boot|etc|proc|sys|var/lib/(pve-cluster|ceph))(/.*)?|dev|run|root|usr|var|var/lib)$`)
	mountType   = lazy.Compile(`^[a-z0-9][a-z0-9._-]*$`)
	mountOption = lazy.Compile(`^[^\s,]+$`)
	mountSource = lazy.Compile(`^[^\s#"-][^\r\n"]*$`)
	passOption  = lazy.Compile(`^(pass|password2?|secret)=`)
	// unstableDevice has the names that the kernel gives in the order in which it finds the devices.
	unstableDevice = lazy.Compile(`^/dev/([sv]d[a-z]|nvme\d|dm-\d|zd\d)[a-z0-9]*$`)
)

// Validate checks what the tags can't say.
func (a mountArgs) Validate() error {
	var errs problems
	errs.add(!plainPath(a.Path), "path", "must be an absolute path below /, without extra slashes and without \".\" or \"..\" components")
	present := a.Ensure != "absent"
	errs.add(systemMount.MatchString(a.Path), "path", "the host needs this directory to boot or run, so the task does not manage it")
	errs.add(present && !mountSource.MatchString(a.Source), "source", "specify a device or a share, without quote characters in the value")
	errs.add(present && (!mountType.MatchString(a.Type) || a.Type == "swap"), "type", "specify the type of a file system, such as xfs or nfs")
	for i, option := range a.Options {
		at := fmt.Sprintf("options[%d]", i)
		errs.add(!mountOption.MatchString(option), at, "specify one option in each list element, without spaces")
		errs.add(passOption.MatchString(option), at, "every user can read /etc/fstab: put the password in a file, and use credentials= or secretfile=")
	}
	return errors.Join(errs...)
}

func newMount() module.Module {
	return module.Define(module.Spec{
		Name: "mount", Summary: "Keep a file system mounted and listed in /etc/fstab", Doc: mountDoc, Risk: module.RiskDisruptive,
	}, module.Funcs[mountArgs, struct{}]{
		Probes: func(t module.Target, a mountArgs) []module.Probe { return probesOf(t, a.reads()...) },
		Plan:   planMount,
	})
}

func planMount(ctx context.Context, t module.Target, a mountArgs) ([]module.Change, error) {
	a.claim(t)
	s, err := readMount(ctx, t, a)
	if err != nil {
		return nil, err
	}
	host := t.Host().Name
	if forecast.Of(t).Changes(host + "/unmount " + a.Path) {
		s.source, s.kind = "", ""
	}
	if !forecast.Of(t).Changes(host + "/mount " + a.Path) {
		s.facts["holds"] = cmp.Or(s.facts["holds"], plannedBelow(t, a.Path))
	}
	if r := a.refuse(s); r != nil {
		r.Host, r.Look = host, "findmnt"
		if s.facts["dead"] != "" && a.Ensure != "absent" {
			return nil, module.RefuseAsFinding(t, "mount "+a.Path, finding.Unreachable, r)
		}
		return nil, r
	}
	coming := ""
	if a.Ensure != "absent" {
		coming, err = a.needMounts(t, s)
	}
	if k := a.threat(s); k.gate != "" && err == nil {
		var cleared clearance
		cleared, err = k.check(ctx, t)
		coming = cmp.Or(coming, cleared.coming)
	}
	if err != nil {
		return nil, err
	}
	changes, err := a.changes(t, s)
	return predict(changes, coming), err
}

// takingOption matches the options that take the files, or the right to write them, from the users of a mount.
var takingOption = lazy.Compile(`^(ro|noauto|subvol(id)?=.*)$`)

// threat describes the part of the task that may harm the users of the path. Its gate is "" if there is none. Another source
// gets only a warning, because it may have the same files, or be what the users are waiting for.
func (a mountArgs) threat(s mountState) taking {
	source, options := a.oldEntry(s)
	exists := s.source != "" || source != ""
	newOptions := lists.Without(inEffect(a.Options), append(inEffect(options), s.options...)...)
	added := strings.Join(lists.Filter(newOptions, takingOption.MatchString), ",")
	sameSource := a.hasSource(source) || a.hasSource(s.source) || s.facts["same"] != ""
	k := taking{path: a.Path, users: (*inuse.Host).OfMount, allowed: a.AllowInUse}
	switch {
	case a.Ensure == "absent" && exists:
		k.gate = "unmount " + a.Path
	case a.Ensure == "absent":
	case exists && added != "":
		k.gate = "add the option " + added + " to the mount " + a.Path
		k.fix = "leave out the option " + added
		if added == "ro" && sameSource {
			k.users, k.staysReadable = (*inuse.Host).WritersOfMount, true
		}
	case !sameSource:
		k.gate, k.warns = a.Path+" will show the files of "+a.Source, true
	}
	return k
}

// inEffect leaves out ro if a later rw overrides it, and noauto if the first access mounts the file system.
func inEffect(options []string) []string {
	for i, option := range options {
		if option == "rw" && !slices.Contains(options[i:], "ro") {
			options = lists.Without(options, "ro")
			break
		}
	}
	if slices.Contains(options, "x-systemd.automount") {
		return lists.Without(options, "noauto")
	}
	return options
}

func (a mountArgs) changes(t module.Target, s mountState) ([]module.Change, error) {
	host := t.Host().Name
	listed, err := edit{
		path: fstab, summary: "update " + fstab, change: byLines(a.editTable), before: a.trial(s), after: daemonReload(),
	}.plan(t, s.table)
	if err != nil {
		return nil, err
	}
	if len(listed) > 0 && a.Ensure != "absent" && unstableDevice.MatchString(a.Source) {
		t.Warn(host, a.Source+" may refer to another disk after a reboot. Use UUID=… or a path in /dev/disk/by-id")
	}
	edited := len(listed) > 0
	if !edited {
		listed = a.planReload(t, s)
	}
	c := module.Change{Host: host, Action: module.Update}
	switch mounted := s.source != ""; {
	case a.Ensure == "absent" && mounted:
		c.ID, c.Summary, c.Before = host+"/unmount "+a.Path, "unmount "+a.Path, s.source
		if len(a.AllowInUse) > 0 { // otherwise nothing uses it
			c.Risk = module.RiskDisruptive
		}
		c.Intent = forecast.MountPoints{Freed: []string{a.Path}}
		c.Apply = func(ctx context.Context, t module.Target) error { return a.unmount(ctx, t, s.facts["dead"] != "") }
	case a.Ensure != "absent" && !mounted && s.automatic && !edited:
		return listed, nil // it is mounted at the next access
	case a.Ensure != "absent" && !mounted:
		c.ID, c.Summary, c.Action, c.Apply = host+"/mount "+a.Path, "mount "+a.Path, module.Create, a.mount
		c.Intent = forecast.MountPoints{Mounted: []string{a.Path}}
		c.After = map[string]any{"source": a.Source, "type": a.Type, "options": a.optionsNow()}
	default:
		if _, old := a.oldEntry(s); mounted && edited && strings.Join(old, ",") != a.entry()[3] {
			t.Warn(host, a.Path+" is not remounted. Changed options take effect when it is mounted again")
		} else if how := a.otherwise(s); mounted && how != "" {
			t.Output().Found(finding.Finding{
				Subject: "mount " + a.Path, Host: host, State: finding.Overruled,
				Text: a.Path + " is mounted " + how, Fix: "mount it again (check: findmnt " + a.Path + "; dmesg)",
			})
		}
		return listed, nil
	}
	return append([]module.Change{c}, listed...), nil // what cannot be mounted never reaches the file
}

// unmount never forces. For a share that does not answer it leaves out the steps that would ask the server.
func (a mountArgs) unmount(ctx context.Context, t module.Target, dead bool) error {
	if !dead {
		return mutate(ctx, t, "umount", a.Path)
	}
	if err := mutate(ctx, t, "umount", "--no-canonicalize", "--internal-only", a.Path); err != nil {
		return fmt.Errorf("%w\n  next: stop the processes that wait for the share, or detach it with umount -l %s", err, a.Path)
	}
	return nil
}

// tryMount mounts the source $1 a second time, in a private folder.
const tryMount = `# try the new entry
d=$(mktemp -d) || exit
trap 'rmdir "$d/try" "$d"' EXIT
mkdir "$d/try" || exit
said=$(timeout -s KILL 45 mount -t "$2" -o "$3" "$1" "$d/try" 2>&1) && { umount "$d/try"; exit; }
echo "/etc/fstab is unchanged, because the new entry cannot be mounted: $said" | tr -s '\n ' ' ' >&2
exit 1`

// trial is a command that proves a new entry for what is mounted already, if there is anything to prove. The kernel
// ignores the options of a bind mount, and a driver in user space cannot open its disk twice.
func (a mountArgs) trial(s mountState) transport.Command {
	if a.Ensure == "absent" || s.source == "" || binds(a.Options) || s.kind == "fuseblk" {
		return transport.Command{}
	}
	options := a.optionsNow() + ",rw" // a file system cannot be mounted in both ways at once
	if s.readOnly {
		options = a.optionsNow() + ",ro"
	}
	return transport.Command{Script: tryMount, Argv: []string{a.Source, a.Type, options}}
}

func daemonReload() transport.Command {
	return transport.Command{Script: shares.Systemctl("daemon-reload"), Timeout: settleLimit}
}

// generated reports whether the unit that systemd has made for the path is as the task wants it.
func (a mountArgs) generated(s mountState) bool {
	if a.Ensure == "absent" {
		return s.facts["Where"] == ""
	}
	device := a.Source[strings.IndexByte(a.Source, '=')+1:] // UUID=X becomes /dev/disk/by-uuid/X
	return strings.HasSuffix(s.facts["What"], device) && s.facts["Type"] == a.Type && s.facts["Options"] == a.entry()[3]
}

// planReload finishes an edit of the task's entry that systemd has not read, unless an earlier task does.
func (a mountArgs) planReload(t module.Target, s mountState) []module.Change {
	host := t.Host().Name
	id := host + "/daemon-reload"
	reloads := func(p forecast.Change) bool { return p.Does(forecast.Mounts) && (p.ID == id || p.ID == host+"/"+fstab) }
	if s.facts["unloaded"] == "" || a.generated(s) || forecast.Of(t).Some(reloads) {
		return nil
	}
	return []module.Change{{
		ID: id, Host: host, Summary: "make systemd read " + fstab, Action: module.Update, Intent: edit{},
		Apply: func(ctx context.Context, t module.Target) error { return alter(ctx, t, daemonReload()) },
	}}
}

// optionsNow leaves out nofail, with which mount reports success for a missing device.
func (a mountArgs) optionsNow() string {
	return cmp.Or(strings.Join(lists.Without(a.Options, "nofail"), ","), "defaults")
}

func (a mountArgs) mount(ctx context.Context, t module.Target) error {
	const script = `# mount a file system
made=
if [ ! -d "$1" ]; then mkdir -p "$1" || exit; made=yes; fi
said=$(mount -t "$3" -o "$4" "$2" "$1" 2>&1) && exit
if [ -n "$made" ]; then rmdir "$1"; fi
printf '%s' "$said" | tr -s '\n ' ' ' >&2
exit 1
`
	_, err := run(ctx, t, transport.Command{
		Script: script, Argv: []string{a.Path, a.Source, a.Type, a.optionsNow()}, Mutates: true, Timeout: limit(ctx, 2*settleLimit),
	})
	return err
}

var escapeField = strings.NewReplacer(" ", `\040`, "\t", `\011`, `\`, `\134`)

// entry is the first four fields of the line in /etc/fstab.
func (a mountArgs) entry() []string {
	options := lists.AppendNew(slices.Clone(a.Options), "nofail")
	if a.needsNetwork() {
		options = lists.AppendNew(options, "_netdev")
	}
	return []string{escapeField.Replace(a.Source), escapeField.Replace(a.Path), a.Type, strings.Join(options, ",")}
}

// lists reports whether a line of /etc/fstab is about the path.
func (a mountArgs) lists(line string) bool {
	f := strings.Fields(line)
	return len(f) > 1 && !strings.HasPrefix(f[0], "#") && path.Clean(config.UnescapeMount(f[1])) == a.Path
}

func (a mountArgs) editTable(lines []string) ([]string, error) {
	if a.Ensure == "absent" {
		return keepLine(lines, a.lists, ""), nil
	}
	entry, checked := a.entry(), " 0 0"
	if strings.HasPrefix(a.Type, "ext") {
		checked = " 0 2"
	}
	line := strings.Join(entry, " ") + checked
	for _, old := range lines {
		if f := strings.Fields(old); len(f) >= len(entry) && slices.Equal(f[:len(entry)], entry) {
			line = old
		}
	}
	return keepLine(lines, a.lists, line), nil
}

// needsNetwork leaves out 9p, which a VM gets from its host.
func (a mountArgs) needsNetwork() bool { return shares.Is(a.Type) && a.Type != "9p" }

// Provides tells node_join whether the task mounts what a storage lies on.
func (a *mountArgs) Provides(_ string, b storage.Backing) bool {
	point := path.Clean(a.Path)
	onBtrfs := b.Kind == storage.OnBtrfs && strings.HasPrefix(b.Name+"/", point+"/")
	return a.Ensure != "absent" && (b.Name == point || onBtrfs)
}
