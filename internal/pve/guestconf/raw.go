package guestconf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/zclconf/go-cty/cty"
)

// Scripts on the guest at the API path $1. Proxmox VE has no pending section for a line that is written into a config.
// So NoteProcess notes the guest's process before such a change, and SameProcess succeeds as long as that one runs.
const (
	NoteProcess = guestProcess + `mkdir -p "${note%/*}" && { process "$1" || :; } >"$note"`
	SameProcess = guestProcess + `[ -s "$note" ] && [ "$(process "$1")" = "$(cat "$note")" ]`

	guestProcess = `note=/run/pxrun-guest-lines/${1##*/}
process() { pvesh get "$1/status/current" --output-format json | grep -o '"pid":"*[0-9]*'; }
`
)

const idmap = "lxc.idmap"

var (
	// rawKey matches the keys that pve-container 6.1.10 passes on, without the old names that LXC no longer knows.
	rawKey = lazy.Compile(`^lxc\.((cgroup2?|prlimit|net)\.[a-z0-9_.-]+|apparmor\.(profile|allow_incomplete|allow_nesting|raw)|` +
		`arch|autodev|cap\.(drop|keep)|console\.(logfile|path)|devtty\.dir|environment(\.hooks)?|group|idmap|include|kmsg|` +
		`hook\.(autodev|pre-start|pre-mount|mount|start|stop|post-stop|clone|destroy|version)|init\.(cmd|cwd|uid|gid|groups)|` +
		`log\.(level|file)|mount\.(fstab|entry|auto)|(pty|tty)\.max|rootfs\.mount|seccomp\.(profile|notify\.(proxy|cookie))|` +
		`selinux\.context|signal\.(halt|reboot|stop)|start\.(auto|delay|order)|uts\.name|` +
		`sysctl\.(fs\.mqueue|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced)))$`)
	idLine = lazy.Compile(`^([ug])\s+(\d{1,10})\s+(\d{1,10})\s+([1-9]\d{0,9})$`)

	insteadOfRaw = map[string]string{
		"lxc.aa_profile": "lxc.apparmor.profile", "lxc.id_map": idmap, "lxc.environment.runtime": "env in options",
		"lxc.rootfs.path": "the block rootfs", "lxc.rootfs.options": "the block rootfs",
	}
)

func isRaw(key string) bool { return strings.HasPrefix(key, "lxc.") }

// HasRaw reports whether raw LXC keys are declared.
func (w Want) HasRaw() bool { return len(w.raw) > 0 }

func (b *builder) rawKeys(declared map[string]config.Repeated) {
	b.raw = map[string][]string{}
	for _, name := range sorted(declared) {
		path, key, lines := fmt.Sprintf("lxc[%q]", name), "lxc."+strings.TrimPrefix(name, "lxc."), declared[name].Values()
		if _, twice := b.raw[key]; twice {
			b.fail(path, "%s is declared twice. Remove one of the declarations", key)
		} else if why := wrongRaw(key, lines); why != "" {
			b.fail(path, "%s", why)
		}
		b.raw[key] = lines
	}
}

// wrongRaw says why a key cannot have these lines; "" if it can.
func wrongRaw(key string, lines []string) string {
	switch {
	case len(lines) == 0:
	case !rawKey.MatchString(key):
		return fmt.Sprintf("Proxmox VE does not allow %s in a container. Use %s", key,
			cmp.Or(insteadOfRaw[key], "a key such as lxc.mount.entry or lxc.cgroup2.devices.allow"))
	case key == idmap:
		_, why := rootIDs(lines)
		return why
	}
	return ""
}

// rootIDs are the node's user and group that an ID map gives to root, or else why LXC cannot start with the map.
func rootIDs(lines []string) (ids, why string) {
	root := map[string]string{}
	var earlier [][]string
	for _, line := range lines {
		m := idLine.FindStringSubmatch(line)
		if m == nil {
			return "", fmt.Sprintf(`invalid ID mapping %q: write four fields (u or g, ID in the container, ID on the node, count), as in "u 0 100000 65536"`, line)
		}
		for _, other := range earlier {
			overlaps := func(side int) bool {
				return number(m[side]) < number(other[side])+number(other[4]) && number(other[side]) < number(m[side])+number(m[4])
			}
			if m[1] == other[1] && (overlaps(2) || overlaps(3)) {
				return "", fmt.Sprintf("%q and %q overlap. Map each container ID and each node ID only once", other[0], line)
			}
		}
		if earlier = append(earlier, m); number(m[2]) == 0 {
			root[m[1]] = m[3]
		}
	}
	if len(root) < 2 {
		return "", `lxc.idmap replaces the default mapping, so it must map user ID 0 and group ID 0, as in "u 0 100000 65536" and "g 0 100000 65536"`
	}
	return root["u"] + ":" + root["g"], ""
}

func (c Config) rawLines(key string) []string {
	if value, set := c.Next[key]; set {
		return strings.Split(value, "\n")
	}
	return nil
}

// raw compares the raw keys. LXC reads them only at a start.
func (c *comparison) raw() {
	when := Now
	if c.env.Running {
		when = NextStart
	}
	shown := func(lines []string) string {
		return strings.ReplaceAll(strings.Trim(fmt.Sprintf("%q", lines), "[]"), `" "`, `", "`)
	}
	for _, key := range sorted(c.want.raw) {
		if have, want := c.have.rawLines(key), c.want.raw[key]; !slices.Equal(have, want) {
			c.Raw = c.want.raw
			c.field(key, shown(have), cmp.Or(shown(want), "removed"), when)
		}
	}
	if c.env.Running && c.env.RawPending && c.Raw == nil {
		c.Pending = append(c.Pending, "lxc")
	}
	if lines, declared := c.want.raw[idmap]; declared {
		usual := map[bool]string{true: "100000:100000", false: "0:0"}[config.Bool(c.after("unprivileged"))]
		before, _ := rootIDs(c.have.rawLines(idmap)) // without a valid map it has never had another
		after, _ := rootIDs(lines)                   // it has been validated, and is empty for a removal
		before, after = cmp.Or(before, usual), cmp.Or(after, usual)
		c.rootMoves = say(before != after, "the container's files are owned by %s on the node, but lxc.idmap maps root to %s", before, after)
	}
}

// WithRaw returns a container's file with the raw keys of an edit, at the end of its current section. Keys that others
// refine come first: an included file, the type of an interface, and a rule for all devices.
func (e Edit) WithRaw(text string) string {
	current, sections, more := strings.Cut(text, "\n[")
	var first, rest, kept string
	for line := range strings.Lines(strings.TrimRight(current, "\n") + "\n") {
		key, _, _ := strings.Cut(strings.Replace(line, "=", ":", 1), ":")
		if _, declared := e.Raw[strings.TrimSpace(key)]; !declared {
			kept += line
		}
	}
	for _, key := range sorted(e.Raw) {
		into := &rest
		if key == "lxc.include" || strings.HasSuffix(key, ".type") || slices.Contains(e.Raw[key], "a") {
			into = &first
		}
		for _, line := range e.Raw[key] {
			*into += key + ": " + line + "\n"
		}
	}
	if more {
		rest += "\n[" + sections
	}
	return kept + first + rest
}

// raw takes the raw keys that a task may declare. An environment may hold secrets.
func (d *declaration) raw() []object.Arg {
	keys := map[string]cty.Value{}
	for key := range d.rest {
		if lines := d.rawLines(key); isRaw(key) && wrongRaw(key, lines) == "" && !strings.HasPrefix(key, "lxc.environment") {
			keys[key] = object.Texts(lines)
			delete(d.rest, key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	return []object.Arg{{Name: "lxc", Value: cty.ObjectVal(keys)}}
}
