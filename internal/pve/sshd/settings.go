package sshd

import (
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/sshkey"
)

// Settings are what "sshd -T" prints for one connection: the words after each keyword.
type Settings map[string][]string

// ParseSettings reads the output of "sshd -T".
func ParseSettings(out string) Settings {
	s := Settings{}
	for line := range strings.Lines(out) {
		if f := strings.Fields(line); len(f) > 1 {
			s[f[0]] = append(s[f[0]], f[1:]...)
		}
	}
	return s
}

func (s Settings) is(keyword string, values ...string) bool {
	return len(s[keyword]) > 0 && slices.Contains(values, s[keyword][0])
}

// Uses reports whether a keyword has another value than none.
func (s Settings) Uses(keyword string) bool { return len(s[keyword]) > 0 && !s.is(keyword, "none") }

// User is an account of the server's host.
type User struct {
	Name, UID, Home string
	Groups          []string
}

// Login is a connection that sshd is to accept.
type Login struct {
	User
	// From and To are the ends of the connection. Either may be unknown, which is the zero value.
	From       netip.Addr
	To         netip.AddrPort
	ByPassword bool
	// Answers says that the login gives a password or a code, even if it has a key.
	Answers bool
	// Behind are the addresses of the hosts that are reached through this login.
	Behind []string
}

// Spec is the argument of "sshd -C".
func (l Login) Spec() string {
	spec := "user=" + l.Name
	if l.From.IsValid() {
		spec += fmt.Sprintf(",host=%s,addr=%[1]s", l.From)
	}
	if l.To.IsValid() {
		spec += fmt.Sprintf(",laddr=%s,lport=%d", l.To.Addr(), l.To.Port())
	}
	return spec
}

// Against names the setting that keeps a login out, or from running commands; "" if none is sure to. Groups, keys and
// addresses have their own functions.
func (s Settings) Against(l Login) string {
	root := l.UID == "0"
	for _, rule := range []struct {
		keyword string
		denies  bool
	}{
		{"refuseconnection", s.is("refuseconnection", "yes")},
		{"permitrootlogin", root && s.is("permitrootlogin", "no", "forced-commands-only")},
		{"permitrootlogin", root && l.ByPassword && s.is("permitrootlogin", "without-password", "prohibit-password")},
		{"pubkeyauthentication", !l.ByPassword && s.is("pubkeyauthentication", "no")},
		{"passwordauthentication", l.ByPassword && s.is("passwordauthentication", "no") && !s.is("kbdinteractiveauthentication", "yes")},
		{"authenticationmethods", !s.offers(l)},
		{"denyusers", s.lists("denyusers", l, false)},
		{"allowusers", len(s["allowusers"]) > 0 && !s.lists("allowusers", l, true)},
		{"forcecommand", s.is("forcecommand", "internal-sftp", "/bin/false", "/usr/sbin/nologin")},
		{"maxsessions", s.is("maxsessions", "0")},
	} {
		if rule.denies {
			return s.line(rule.keyword)
		}
	}
	return ""
}

// AgainstJumps names the setting that keeps a login from the hosts behind it, or "". A host's name may be an alias of the client,
// and its port may be set there, so PermitOpen is judged by IP addresses alone.
func (s Settings) AgainstJumps(l Login) string {
	for _, host := range l.Behind {
		_, notIP := netip.ParseAddr(host)
		permits := func(place string) bool {
			to, _, _ := net.SplitHostPort(place) // "any" and "none" have no host
			return place == "any" || to != "" && (notIP != nil || to == "*" || to == host)
		}
		switch {
		case s.is("disableforwarding", "yes"):
			return s.line("disableforwarding")
		case s.is("allowtcpforwarding", "no", "remote"):
			return s.line("allowtcpforwarding")
		case len(s["permitopen"]) > 0 && !slices.ContainsFunc(s["permitopen"], permits):
			return s.line("permitopen")
		}
	}
	return ""
}

// AgainstGroups names the setting that keeps a user out for its groups, or "".
func (s Settings) AgainstGroups(u User) string {
	member := func(pattern string) bool {
		return slices.ContainsFunc(u.Groups, func(group string) bool { return wildcard(pattern, group) })
	}
	switch {
	case slices.ContainsFunc(s["denygroups"], member):
		return s.line("denygroups")
	case len(s["allowgroups"]) > 0 && !slices.ContainsFunc(s["allowgroups"], member):
		return s.line("allowgroups")
	}
	return ""
}

// AgainstKey names the setting that is sure to keep out a key of a type, or "".
func (s Settings) AgainstKey(kind string) string {
	const keyword = "pubkeyacceptedalgorithms"
	list := strings.Join(s[keyword], ",")
	signs := func(algorithm string) bool { return sshkey.Signs(kind, algorithm) }
	plain := list != "" && !strings.ContainsAny(list, "+^*?") && list[0] != '-'
	if kind == "" || !plain || slices.ContainsFunc(strings.Split(list, ","), signs) {
		return ""
	}
	return s.line(keyword)
}

// AgainstAddress names the setting by which sshd does not listen at an address, or "".
func (s Settings) AgainstAddress(to netip.AddrPort) string {
	listens := func(text string) bool {
		at, err := netip.ParseAddrPort(text)
		everywhere := at.Addr().IsUnspecified() && at.Addr().Is4() == to.Addr().Is4()
		return err != nil || at.Port() == to.Port() && (everywhere || at.Addr().WithZone("") == to.Addr().WithZone(""))
	}
	if !to.IsValid() || len(s["listenaddress"]) == 0 || slices.ContainsFunc(s["listenaddress"], listens) {
		return ""
	}
	return s.line("listenaddress")
}

// KeyFiles are the files in which sshd looks for a user's keys.
func (s Settings) KeyFiles(u User) (files []string) {
	names, set := s["authorizedkeysfile"]
	if !set {
		names = []string{".ssh/authorized_keys", ".ssh/authorized_keys2"}
	}
	for _, name := range names {
		if name != "none" {
			files = append(files, u.Expand(name))
		}
	}
	return files
}

// Expand makes an absolute path of one that a setting gives for every user.
func (u User) Expand(name string) string {
	if strings.Contains(name, "%") {
		name = strings.NewReplacer("%%", "%", "%h", u.Home, "%u", u.Name, "%U", u.UID).Replace(name)
	}
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(u.Home, strings.TrimPrefix(name, "~/"))
}

func (s Settings) line(keyword string) string { return keyword + " " + strings.Join(s[keyword], " ") }

// offers reports whether one of the lists of AuthenticationMethods asks for no more than a login has shown.
func (s Settings) offers(l Login) bool {
	return len(s["authenticationmethods"]) == 0 || slices.ContainsFunc(s["authenticationmethods"], func(list string) bool {
		if l.ByPassword {
			return list != "publickey"
		}
		return l.Answers || list == "any" || list == "publickey"
	})
}

// lists reports whether a pattern USER or USER@HOST of a keyword matches a login. Where only sshd can tell, it returns inDoubt.
func (s Settings) lists(keyword string, l Login, inDoubt bool) bool {
	return slices.ContainsFunc(s[keyword], func(pattern string) bool {
		user, hosts, limited := strings.Cut(pattern, "@")
		switch {
		case wildcard(pattern, l.Name): // the name itself may have an @
			return true
		case !limited || !wildcard(user, l.Name):
			return false
		case !l.From.IsValid() || s.is("usedns", "yes"):
			return inDoubt
		}
		return hostMatches(hosts, l.From)
	})
}

// hostMatches judges a list of patterns and networks. One that is negated and matches decides.
func hostMatches(list string, from netip.Addr) (matched bool) {
	for pattern := range strings.SplitSeq(list, ",") {
		pattern, negated := strings.CutPrefix(pattern, "!")
		network, err := netip.ParsePrefix(pattern)
		if err == nil && network.Contains(from) || wildcard(pattern, from.String()) {
			if negated {
				return false
			}
			matched = true
		}
	}
	return matched
}

func wildcard(pattern, text string) bool {
	pattern = strings.NewReplacer(`\*`, ".*", `\?`, ".").Replace(regexp.QuoteMeta(pattern))
	matched, _ := regexp.MatchString("^"+pattern+"$", text) // what is not UTF-8 matches nothing
	return matched
}

// ShowConnection prints SSH_CONNECTION. sudo removes it from the environment, so it is then taken from a parent process.
const ShowConnection = `c=$SSH_CONNECTION p=$PPID
while [ -z "$c" ] && [ -r "/proc/$p/environ" ]; do
	c=$(tr '\0' '\n' <"/proc/$p/environ" | sed -n 's/^SSH_CONNECTION=//p')
	p=$(sed -n 's/^PPid:[[:space:]]*//p' "/proc/$p/status")
done
echo "$c"`
