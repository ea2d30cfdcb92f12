package machine

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// runUsermod changes the IDs, the home, the shell and the groups. Locking and comments have no effect in the lab.
func runUsermod(ctx context.Context, p *Proc) int {
	opts, names, ok := p.getopt("aG:s:c:LUu:g:d:", "uid=u", "gid=g", "home=d", "append=a", "groups=G", "shell=s", "comment=c", "lock=L", "unlock=U")
	if !ok || len(names) != 1 {
		return 2
	}
	m, name := p.Machine, names[0]
	f := m.record("/etc/passwd", func(f []string) bool { return f[0] == name })
	if len(f) < 7 {
		return p.Fail(6, "user '%s' does not exist", name)
	}
	if p.UID != 0 {
		return p.Fail(1, "Permission denied.")
	}
	groups := strings.FieldsFunc(opts.last("G"), func(r rune) bool { return r == ',' })
	for _, group := range groups {
		if _, exists := m.groupID(group); !exists {
			return p.Fail(6, "group '%s' does not exist", group)
		}
	}
	if opts.has("g") {
		gid, exists := m.groupID(opts.last("g"))
		if !exists {
			return p.Fail(6, "group '%s' does not exist", opts.last("g"))
		}
		f[3] = strconv.Itoa(gid)
	}
	if other, taken := m.UserByID(opts.number("u", -1)); taken && other.Name != name {
		return p.Fail(4, "UID '%d' already exists", other.UID)
	}
	f[2] = cmp.Or(opts.last("u"), f[2])
	f[5] = cmp.Or(opts.last("d"), f[5])
	f[6] = cmp.Or(opts.last("s"), f[6])
	if home, err := p.view.Stat(f[5]); err == nil && opts.has("u", "g") && m.userName(home.UID) == name {
		p.Run(ctx, "find", f[5], "-user", name, "-exec", "chown", "-h", f[2]+":"+f[3], "{}", "+")
	}
	err := m.setRecord("/etc/passwd", name, strings.Join(f, ":"))
	if opts.has("G") && !opts.has("a") {
		err = errors.Join(err, m.leaveGroups(name))
	}
	for _, group := range groups {
		err = errors.Join(err, m.joinGroup(group, name))
	}
	if err != nil {
		return p.Fail(1, "%v", err)
	}
	return 0
}

func (m *Machine) leaveGroups(user string) error {
	for {
		f := m.record("/etc/group", func(f []string) bool { return slices.Contains(strings.Split(f[3], ","), user) })
		if f == nil {
			return nil
		}
		f[3] = strings.Join(slices.DeleteFunc(strings.Split(f[3], ","), func(name string) bool { return name == user }), ",")
		if err := m.setRecord("/etc/group", f[0], strings.Join(f, ":")); err != nil {
			return err
		}
	}
}

func runUserdel(_ context.Context, p *Proc) int {
	opts, names, ok := p.getopt("r", "remove=r")
	if !ok || len(names) != 1 {
		return 2
	}
	m := p.Machine
	u, exists := m.User(names[0])
	if !exists {
		return p.Fail(6, "user '%s' does not exist", names[0])
	}
	if p.UID != 0 {
		return p.Fail(1, "Permission denied.")
	}
	err := m.leaveGroups(u.Name)
	for _, path := range []string{"/etc/passwd", "/etc/shadow", "/etc/group"} {
		err = errors.Join(err, m.dropRecord(path, u.Name))
	}
	if opts.has("r") {
		err = errors.Join(err, m.FS.RemoveAll(u.Home))
	}
	if err != nil {
		return p.Fail(1, "%v", err)
	}
	return 0
}

// dropRecord removes the line of a colon-separated file whose first field is name.
func (m *Machine) dropRecord(path, name string) error {
	content, err := m.FS.ReadFile(path)
	if err != nil {
		return err
	}
	kept := slices.DeleteFunc(lines(content), func(line string) bool { return strings.HasPrefix(line, name+":") })
	return m.FS.WriteFile(path, []byte(strings.Join(kept, "\n")+"\n"), 0o644)
}

var sudoersLine = regexp.MustCompile(`^\s*($|#|@include|Defaults|\S+\s+[^=]+=\s*\S)`)

// runVisudo checks the rough form of each line of a file.
func runVisudo(_ context.Context, p *Proc) int {
	opts, _, ok := p.getopt("cqf:", "check=c", "quiet=q", "file=f")
	if !ok || !opts.has("c") || !opts.has("f") {
		return p.Fail(1, "only -c -f FILE is simulated")
	}
	content, err := p.ReadInput(opts.last("f"))
	if err != nil {
		return p.Fail(1, "unable to open %s: %s", opts.last("f"), Reason(err))
	}
	for i, line := range lines(content) {
		if !sudoersLine.MatchString(line) {
			return p.Fail(1, "%s:%d: syntax error", opts.last("f"), i+1)
		}
	}
	return 0
}

func runNologin(_ context.Context, p *Proc) int {
	p.Println("This account is currently not available.")
	return 1
}
