package machine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

const sshdMain = "/etc/ssh/sshd_config"

// The keywords of OpenSSH 10.0, with those that it only warns of. A flag takes yes or no; the values of a list add up.
var (
	sshdFlags = strings.Fields(`allowagentforwarding challengeresponseauthentication disableforwarding exposeauthinfo
		gssapiauthentication gssapicleanupcredentials gssapikeyexchange gssapistrictacceptorcheck hostbasedauthentication
		hostbasedusesnamefrompacketonly ignoreuserknownhosts kbdinteractiveauthentication kerberosauthentication
		kerberosorlocalpasswd kerberosticketcleanup passwordauthentication permitemptypasswords permittty permituserrc printlastlog
		printmotd pubkeyauthentication refuseconnection streamlocalbindunlink strictmodes tcpkeepalive usedns usepam x11forwarding
		x11uselocalhost debianbanner`)
	sshdLists = strings.Fields("allowusers denyusers allowgroups denygroups port listenaddress")
	sshdOther = strings.Fields(`acceptenv addressfamily allowstreamlocalforwarding allowtcpforwarding authenticationmethods
		authorizedkeyscommand authorizedkeyscommanduser authorizedkeysfile authorizedprincipalscommand
		authorizedprincipalscommanduser authorizedprincipalsfile banner casignaturealgorithms channeltimeout chrootdirectory ciphers
		clientalivecountmax clientaliveinterval compression fingerprinthash forcecommand gatewayports gssapikexalgorithms
		gssapistorecredentialsonrekey hostbasedacceptedalgorithms hostbasedacceptedkeytypes hostcertificate hostkey hostkeyagent
		hostkeyalgorithms ignorerhosts ipqos kerberosgetafstoken kexalgorithms keyregenerationinterval logingracetime loglevel
		logverbose macs maxauthtries maxsessions maxstartups modulifile pamservicename permitlisten permitopen permitrootlogin
		permittunnel permituserenvironment persourcemaxstartups persourcenetblocksize persourcepenalties persourcepenaltyexemptlist
		pidfile protocol pubkeyacceptedalgorithms pubkeyacceptedkeytypes pubkeyauthoptions rdomain rekeylimit requiredrsasize
		revokedkeys rhostsrsaauthentication rsaauthentication securitykeyprovider serverkeybits setenv sshdauthpath sshdsessionpath
		streamlocalbindmask subsystem syslogfacility trustedusercakeys unusedconnectiontimeout uselogin useprivilegeseparation
		versionaddendum x11displayoffset xauthlocation`)
)

// sshdReading is one pass through sshd's configuration, for a connection or, without a user, for none.
type sshdReading struct {
	m               *Machine
	user            string
	from            netip.Addr
	global, matched map[string]string
	faults          []string
}

func (m *Machine) readSSHD(file, text, user string, from netip.Addr) (map[string]string, []string) {
	r := &sshdReading{m: m, user: user, from: from, global: map[string]string{}, matched: map[string]string{}}
	r.read(file, text, r.global, 0)
	maps.Copy(r.global, r.matched)
	return r.global, r.faults
}

// read puts the values of a file into a map, which is nil in a Match that does not hold. The first value of a keyword counts.
func (r *sshdReading) read(file, text string, into map[string]string, depth int) {
	skipped := into == nil
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, " #")
		f := strings.Fields(strings.ReplaceAll(strings.Replace(line, "=", " ", 1), `"`, ""))
		if len(f) == 0 || strings.HasPrefix(f[0], "#") {
			continue
		}
		key, value := strings.ToLower(f[0]), strings.Join(f[1:], " ")
		switch {
		case value == "":
			r.faults = append(r.faults, fmt.Sprintf("%s line %d: no argument after keyword %q", file, n+1, f[0]))
		case key == "match":
			if into = nil; !skipped && r.holds(f[1:]) {
				into = r.matched
			}
		case key == "include" && depth < 16:
			r.include(f[1:], into, depth+1)
		case slices.Contains(sshdFlags, key) && !slices.Contains([]string{"yes", "no"}, strings.ToLower(value)):
			r.faults = append(r.faults, fmt.Sprintf("%s line %d: unsupported option %q.", file, n+1, value))
		case !slices.Contains(sshdFlags, key) && !slices.Contains(sshdLists, key) && !slices.Contains(sshdOther, key):
			r.faults = append(r.faults, fmt.Sprintf("%s: line %d: Bad configuration option: %s", file, n+1, f[0]))
		case into != nil && slices.Contains(sshdLists, key):
			into[key] = strings.TrimSpace(into[key] + " " + value)
		case into != nil:
			into[key] = cmp.Or(into[key], value)
		}
	}
}

func (r *sshdReading) include(patterns []string, into map[string]string, depth int) {
	for _, pattern := range patterns {
		if !path.IsAbs(pattern) {
			pattern = "/etc/ssh/" + pattern
		}
		list, _ := r.m.FS.ReadDir(path.Dir(pattern)) // there may be none
		for _, entry := range list {
			file := path.Join(path.Dir(pattern), entry.Name)
			if matched, _ := path.Match(pattern, file); matched && entry.Name[0] != '.' {
				text, _ := r.m.FS.ReadFile(file) // a folder has no lines
				r.read(file, string(text), into, depth)
			}
		}
	}
}

// holds judges the criteria of a Match. Only users, groups and addresses are simulated.
func (r *sshdReading) holds(criteria []string) bool {
	for ; len(criteria) > 1; criteria = criteria[2:] {
		have := map[string][]string{"user": {r.user}, "address": {r.from.String()}, "group": r.m.groupNames(r.user)}
		if r.user == "" || !sshdListed(strings.Split(criteria[1], ","), have[strings.ToLower(criteria[0])]...) {
			return false
		}
	}
	return true
}

// sshdListed reports whether a name matches one of some patterns or networks, and none with a ! before it.
func sshdListed(patterns []string, names ...string) (listed bool) {
	for _, pattern := range patterns {
		pattern, negated := strings.CutPrefix(pattern, "!")
		for _, name := range names {
			matched, _ := path.Match(pattern, name)
			network, _ := netip.ParsePrefix(pattern) // what is none contains nothing
			address, _ := netip.ParseAddr(name)
			if matched = matched || network.Contains(address); matched && negated {
				return false
			}
			listed = listed || matched
		}
	}
	return listed
}

func (m *Machine) sshdConfigFor(user string, from netip.Addr) (map[string]string, []string) {
	text, _ := m.FS.ReadFile(sshdMain) // without one, the defaults count
	return m.readSSHD(sshdMain, string(text), user, from)
}

// SSHDConfig is /etc/ssh/sshd_config with its Include, by keyword in lower case. What follows a Match is left out.
func (m *Machine) SSHDConfig() map[string]string {
	c, _ := m.sshdConfigFor("", netip.Addr{})
	return c
}

// Admits reports whether sshd's configuration lets a user in from an address, by a key or else by a password.
func (m *Machine) Admits(u User, from netip.Addr, byKey bool) bool {
	c, _ := m.sshdConfigFor(u.Name, from)
	names := func(key string) bool {
		return slices.ContainsFunc(strings.Fields(c[key]), func(pattern string) bool {
			user, hosts, _ := strings.Cut(pattern, "@")
			return sshdListed([]string{user}, u.Name) && sshdListed(strings.Split(cmp.Or(hosts, "*"), ","), from.String())
		})
	}
	groups := func(key string) bool { return sshdListed(strings.Fields(c[key]), m.groupNames(u.Name)...) }
	_, closed := m.FS.Stat("/etc/nologin")
	switch root := strings.ToLower(c["permitrootlogin"]); {
	case u.UID == 0 && (root == "no" || root == "forced-commands-only" || !byKey && root != "yes"),
		u.UID != 0 && closed == nil,
		byKey && strings.EqualFold(c["pubkeyauthentication"], "no"),
		!slices.Contains(strings.Fields(cmp.Or(c["port"], "22")), "22"),
		names("denyusers"), c["allowusers"] != "" && !names("allowusers"),
		c["denygroups"] != "" && groups("denygroups"), c["allowgroups"] != "" && !groups("allowgroups"):
		return false
	}
	return true
}

// ForwardsSocket reports whether root's ssh from this machine gets through to a Unix socket of another.
func (m *Machine) ForwardsSocket(host string) bool {
	to, from, _, _ := m.reach(host)
	if to == nil {
		return false
	}
	c, _ := to.sshdConfigFor("root", from)
	for _, key := range []string{"allowtcpforwarding", "allowstreamlocalforwarding"} {
		if strings.EqualFold(c[key], "no") || strings.EqualFold(c[key], "remote") {
			return false
		}
	}
	places := strings.Fields(cmp.Or(c["permitopen"], "any"))
	anywhere := places[0] == "any" || slices.Contains(places, "*:*")
	return anywhere && !strings.EqualFold(c["disableforwarding"], "yes") && to.keyForwards(m)
}

// keyForwards reports whether the options of another machine's key let it reach Unix sockets.
func (m *Machine) keyForwards(other *Machine) bool {
	id, known := readIdentity(other.FS.View, "/root/.ssh/id_rsa")
	content, _ := m.FS.ReadFile("/root/.ssh/authorized_keys") // without it, the login has failed before
	for _, line := range lines(content) {
		key, _, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
		if err != nil || !known || !bytes.Equal(key.Marshal(), id.public.Marshal()) {
			continue
		}
		allowed, limited := true, false
		for _, option := range options {
			switch name, _, _ := strings.Cut(strings.ToLower(option), "="); name {
			case "restrict", "no-port-forwarding", "port-forwarding":
				allowed = name == "port-forwarding"
			case "permitopen":
				limited = !slices.Contains(options, `permitopen="*:*"`)
			}
		}
		return allowed && !limited
	}
	return true
}

// checkSSHD is what ssh.service does before it starts or reloads the daemon.
func (m *Machine) checkSSHD(context.Context) error {
	if _, faults := m.sshdConfigFor("", netip.Addr{}); len(faults) > 0 {
		return errors.New(faults[0])
	}
	return nil
}

// runSshd checks a configuration, and with -T prints it.
func runSshd(_ context.Context, p *Proc) int {
	opts, _, ok := p.getopt("tTf:C:")
	if !ok {
		return 1
	}
	file := cmp.Or(opts.last("f"), sshdMain)
	text, err := p.view.ReadFile(file)
	if file == "/dev/stdin" {
		text, err = io.ReadAll(p.Stdin)
	}
	if err != nil {
		return p.quit(1, "%s: No such file or directory", file)
	}
	if p.UID != 0 {
		return p.Fail(1, "no hostkeys available -- exiting.")
	}
	spec := map[string]string{}
	for part := range strings.SplitSeq(opts.last("C"), ",") {
		key, value, _ := strings.Cut(part, "=")
		spec[key] = value
	}
	from, _ := netip.ParseAddr(spec["addr"]) // it may be left out
	c, faults := p.Machine.readSSHD(file, string(text), spec["user"], from)
	if len(faults) > 0 {
		return p.quit(255, "%s\r", faults[0])
	}
	if opts.has("T") {
		printSSHD(p, c)
	}
	return 0
}

func printSSHD(p *Proc, set map[string]string) {
	c := map[string]string{
		"port": "22", "listenaddress": "[::] 0.0.0.0", "permitrootlogin": "without-password", "pubkeyauthentication": "yes",
		"passwordauthentication": "yes", "kbdinteractiveauthentication": "yes", "maxsessions": "10", "maxauthtries": "6",
		"authorizedkeysfile": ".ssh/authorized_keys .ssh/authorized_keys2",
	}
	maps.Copy(c, set)
	for key, usual := range map[string]string{
		"allowtcpforwarding": "yes", "allowstreamlocalforwarding": "yes", "disableforwarding": "no", "permitopen": "any",
	} {
		c[key] = strings.ToLower(cmp.Or(c[key], usual))
	}
	c["permitrootlogin"] = strings.Replace(strings.ToLower(c["permitrootlogin"]), "prohibit-", "without-", 1)
	for address := range strings.FieldsSeq(c["listenaddress"]) {
		for port := range strings.FieldsSeq(c["port"]) {
			p.Printf("listenaddress %s:%s\n", address, port)
		}
	}
	delete(c, "listenaddress")
	for _, key := range slices.Sorted(maps.Keys(c)) {
		p.Println(key + " " + c[key])
	}
}
