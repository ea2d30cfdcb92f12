package machine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

func runID(_ context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("ugGnr", "user=u", "group=g", "groups=G", "name=n")
	if !ok {
		return 1
	}
	uid := p.UID
	if len(rest) > 0 {
		u, found := p.Machine.User(rest[0])
		if !found {
			return p.Fail(1, "‘%s’: no such user", rest[0])
		}
		uid = u.UID
	}
	groups := p.Machine.listedGroups(uid)
	user, group := strconv.Itoa, strconv.Itoa
	if opts.has("n") {
		user, group = p.Machine.userName, p.Machine.groupName
	}
	switch {
	case opts.has("u"):
		p.Println(user(uid))
	case opts.has("g"):
		p.Println(group(groups[0]))
	case opts.has("G"):
		p.Println(strings.Join(lists.Map(groups, group), " "))
	default:
		var names []string
		for _, g := range groups {
			names = append(names, fmt.Sprintf("%d(%s)", g, p.Machine.groupName(g)))
		}
		p.Printf("uid=%d(%s) gid=%d(%s) groups=%s\n", uid, p.Machine.userName(uid), groups[0], p.Machine.groupName(groups[0]), strings.Join(names, ","))
	}
	return 0
}

func runWhoami(_ context.Context, p *Proc) int {
	p.Println(p.Machine.userName(p.UID))
	return 0
}

func runGroups(_ context.Context, p *Proc) int {
	p.Println(strings.Join(lists.Map(p.Machine.groupsOf(p.UID), p.Machine.groupName), " "))
	return 0
}

// freeID is the first ID without a name. System IDs count down from 999.
func freeID(name func(int) string, id int, system bool) int {
	step := 1
	if system {
		id, step = 999, -1
	}
	for name(id) != strconv.Itoa(id) {
		id += step
	}
	return id
}

func runUseradd(_ context.Context, p *Proc) int {
	opts, names, ok := p.getopt("mMrs:d:u:g:G:c:UN", "create-home=m", "system=r", "shell=s", "home-dir=d", "uid=u", "gid=g", "groups=G", "comment=c")
	if !ok || len(names) != 1 {
		return 2
	}
	if _, exists := p.Machine.User(names[0]); exists {
		return p.Fail(9, "user '%s' already exists", names[0])
	}
	if p.UID != 0 {
		return p.Fail(1, "Permission denied.")
	}
	uid, err := strconv.Atoi(opts.last("u"))
	if err != nil {
		uid = freeID(p.Machine.userName, 1000, opts.has("r"))
	}
	if _, taken := p.Machine.UserByID(uid); taken {
		return p.Fail(4, "UID %d is not unique", uid)
	}
	gid, exists := p.Machine.groupID(cmp.Or(opts.last("g"), names[0]))
	switch {
	case opts.has("g") && !exists:
		return p.Fail(6, "group '%s' does not exist", opts.last("g"))
	case opts.has("g"):
	case exists:
		return p.Fail(9, "group %s exists - if you want to add this user to that group, use -g.", names[0])
	case p.Machine.groupName(uid) == strconv.Itoa(uid):
		gid = uid
	default:
		gid = freeID(p.Machine.groupName, 1000, opts.has("r"))
	}
	u := User{Name: names[0], UID: uid, GID: gid, Home: opts.last("d"), Shell: cmp.Or(opts.last("s"), "/bin/sh"), SkipCreate: !opts.has("m")}
	if g := opts.last("G"); g != "" {
		u.Groups = strings.Split(g, ",")
	}
	if err := p.Machine.addUser(u, !opts.has("g")); err != nil {
		return p.Fail(1, "%v", err)
	}
	return 0
}

func runGroupadd(_ context.Context, p *Proc) int {
	opts, names, ok := p.getopt("rg:f", "system=r", "gid=g", "force=f")
	if !ok || len(names) != 1 {
		return 2
	}
	if _, exists := p.Machine.groupID(names[0]); exists {
		if opts.has("f") {
			return 0
		}
		return p.Fail(9, "group '%s' already exists", names[0])
	}
	gid := cmp.Or(opts.last("g"), strconv.Itoa(freeID(p.Machine.groupName, 3000, opts.has("r"))))
	if p.Machine.record("/etc/group", func(f []string) bool { return f[2] == gid }) != nil {
		return p.Fail(4, "GID '%s' already exists", gid)
	}
	if err := p.Machine.setRecord("/etc/group", names[0], names[0]+":x:"+gid+":"); err != nil {
		return p.Fail(1, "%v", err)
	}
	return 0
}

func runChpasswd(_ context.Context, p *Proc) int {
	content, err := p.ReadInput("-")
	if err != nil || p.UID != 0 {
		return 1
	}
	for _, line := range lines(content) {
		user, password, _ := strings.Cut(line, ":")
		f := p.Machine.record("/etc/shadow", func(f []string) bool { return f[0] == user })
		if f == nil {
			return p.Fail(1, "(line 1, user %s) password not changed", user)
		}
		if f[1] = password; !slices.Contains(p.Args(), "-e") {
			f[1] = hashPassword(password)
		}
		if err := p.Machine.setRecord("/etc/shadow", user, strings.Join(f, ":")); err != nil {
			return p.Fail(1, "%v", err)
		}
	}
	return 0
}
