package system

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// askSysctl prints the files that a boot reads, in their order. Without systemd, they are those in /etc.
const askSysctl = `# ask systemd-sysctl for its files
for p in /usr/lib/systemd/systemd-sysctl /lib/systemd/systemd-sysctl; do
	if [ -x $p ]; then exec $p --cat-config; fi
done
for f in /etc/sysctl.d/*.conf; do if [ -f "$f" ]; then printf '# %s\n%s\n\n' "$f" "$(cat "$f")"; fi; done
`

var listedFile = lazy.Compile(`^# (/\S+/sysctl\.d/[^/]+?\.conf)( -> .*)?\n`)

// bootFiles splits the answer to askSysctl. pxrun's own file is left out, whatever it holds now.
func bootFiles(out string) []textFile {
	files, before := []textFile{{}}, "\n"
	for line := range strings.Lines(out) {
		last := &files[len(files)-1]
		if m := listedFile.FindStringSubmatch(line); m != nil && before == "\n" && path.Base(m[1]) > path.Base(last.path) {
			files = append(files, textFile{path: m[1], exists: true})
		} else {
			last.text += line
		}
		before = line
	}
	return slices.DeleteFunc(files[1:], func(f textFile) bool { return f.path == sysctlFile })
}

// write is a line that sets a key. Without a value it is a line "-KEY", which takes the key out.
type write struct{ file, key, value string }

// bootWrites has the order of systemd-sysctl: a key keeps its place until another value moves it to the end.
func bootWrites(files []textFile) (all []write) {
	slices.SortStableFunc(files, func(a, b textFile) int { return cmp.Compare(path.Base(a.path), path.Base(b.path)) })
	for _, f := range files {
		for line := range strings.Lines(f.text) {
			key, value := parseSetting(line)
			if key != "" && !slices.ContainsFunc(all, func(w write) bool { return w.key == key && w.value == value }) {
				all = append(slices.DeleteFunc(all, func(w write) bool { return w.key == key }), write{f.path, key, value})
			}
		}
	}
	return all
}

// aliases are second names of one setting.
var aliases = map[string]string{
	"net.ipv4.ip_forward": "net.ipv4.conf.all.forwarding", "net.nf_conntrack_max": "net.netfilter.nf_conntrack_max",
}

func unalias(key string) string { return cmp.Or(aliases[key], key) }

// sideEffects are the settings that the kernel changes along with another: to its value, or to one of their own.
var sideEffects = []struct {
	key, changes string
	to           func(value string) string
}{
	{"net.ipv4.conf.all.forwarding", "net.ipv4.conf.*.forwarding", words},
	{"net.ipv4.conf.all.forwarding", "net.ipv4.conf.all.accept_redirects", opposite},
	{"net.ipv6.conf.all.forwarding", "net.ipv6.conf.*.forwarding", words},
	{"net.ipv6.conf.all.disable_ipv6", "net.ipv6.conf.*.disable_ipv6", words},
	{"net.ipv6.conf.all.addr_gen_mode", "net.ipv6.conf.*.addr_gen_mode", words},
}

// rivals are pairs of settings of which the one that is set makes the other 0.
var rivals = [][]string{
	{"vm.dirty_bytes", "vm.dirty_ratio"}, {"vm.dirty_background_bytes", "vm.dirty_background_ratio"},
	{"vm.overcommit_kbytes", "vm.overcommit_ratio"},
}

func opposite(value string) string { return map[bool]string{true: "1", false: "0"}[value == "0"] }

func matchesKey(pattern, key string) bool {
	matches, err := path.Match(swapSeparators.Replace(pattern), swapSeparators.Replace(key))
	return matches && err == nil
}

// resets gives the value that a write for all interfaces leaves in a narrower setting, which must be set after it.
func (w write) resets(key string) string {
	for _, e := range sideEffects {
		if e.key == unalias(w.key) && e.key != unalias(key) && matchesKey(e.changes, key) && w.value != "" {
			return e.to(w.value)
		}
	}
	return ""
}

// leaves gives the value that a write leaves in a setting; "" if it does not touch it.
func (w write) leaves(key string) string {
	switch rival := func(pair []string) bool { return slices.Contains(pair, key) && slices.Contains(pair, w.key) }; {
	case unalias(w.key) == unalias(key):
		return w.value
	case slices.ContainsFunc(rivals, rival) && w.value != "0" && w.value != "":
		return "0"
	}
	return w.resets(key)
}

// broadFirst moves each element before the first one whose setting it resets.
func broadFirst[T any](list []T, as func(T) write) []T {
	for i, item := range list {
		if at := slices.IndexFunc(list[:i], func(o T) bool { return as(item).resets(as(o).key) != "" }); at >= 0 {
			copy(list[at+1:i+1], list[at:i])
			list[at] = item
		}
	}
	return list
}

// overruling says which line leaves another value in a key at boot; "" if none does.
func overruling(writes []write, key, want string) (saw string) {
	own := "" // the file whose line sets the key
	for _, w := range writes {
		for _, e := range sideEffects { // a pattern leaves out the keys that have a line, but may reach them through another
			if matchesKey(w.key, e.key) && !slices.ContainsFunc(writes, func(o write) bool { return o.key == e.key }) {
				w.key = e.key
				break
			}
		}
		switch value := w.leaves(key); {
		case w.key == key && w.value == "":
			saw = fmt.Sprintf("%s is read later at boot, and excludes the setting with -%s", w.file, key)
		case value == "" || w.value == "0" && unalias(w.key) == "net.ipv4.conf.all.forwarding" && w.resets(key) != "": // no change
		case value == want:
			saw, own = "", w.file
		case w.file == sysctlFile && own != sysctlFile:
			saw = fmt.Sprintf("%s also has this setting. At boot, the setting is therefore applied before %s, which then changes it to %s", own, w.key, value)
		case w.key == key:
			saw = fmt.Sprintf("%s is read later at boot, and sets it to %s", w.file, value)
		default:
			saw = fmt.Sprintf("%s sets %s later at boot, which changes this setting to %s", w.file, w.key, value)
		}
	}
	return saw
}

// firewallSets are the settings that Proxmox VE's firewall writes every 10 seconds, with their defaults. The last part
// of a name in net.netfilter is also an option of the node's firewall.
var firewallSets = map[string]int{
	"net.bridge.bridge-nf-call-iptables": 1, "net.bridge.bridge-nf-call-ip6tables": 1, "net.ipv4.tcp_syncookies": 1,
	conntrackMax: 262144, "net.netfilter.nf_conntrack_tcp_timeout_established": 432000,
	"net.netfilter.nf_conntrack_tcp_timeout_syn_recv": 60,
}

const conntrackMax = "net.netfilter.nf_conntrack_max"

// firewallValue is what the firewall writes into a key, given cluster.fw and host.fw; "" if it leaves the key alone.
func firewallValue(key, clusterText, nodeText string) string {
	node := firewall.Parse(firewall.Node, nodeText)
	preset, option := firewallSets[key], node.Option(strings.TrimPrefix(key, "net.netfilter."))
	switch n, err := strconv.Atoi(option); {
	case !firewall.Parse(firewall.Cluster, clusterText).Enabled():
		return ""
	case node.Option("nftables") == "1":
		return map[bool]string{true: option}[node.Enabled()]
	case key == conntrackMax:
		return strconv.Itoa((max(n, preset) + 8191) / 8192 * 8192)
	case err == nil:
		return option
	}
	return strconv.Itoa(preset)
}

// moduleOfKeys names the kernel modules that bring settings, by the beginning of their keys.
var moduleOfKeys = map[string]string{
	"net.netfilter.nf_conntrack": "nf_conntrack", "net.bridge.": "br_netfilter", "net.mpls.": "mpls_router",
	"net.sctp.": "sctp", "net.ipv4.vs.": "ip_vs", "fs.xfs.": "xfs",
}

// askLate prints the module $1 if it is not built in, and not loaded before systemd-sysctl runs.
const askLate = `# ask whether a module is loaded early
[ -e "/sys/module/$1/initstate" ] || exit 0
cat /etc/modules /etc/initramfs-tools/modules /etc/modules-load.d/*.conf /usr/lib/modules-load.d/*.conf 2>/dev/null |
	tr - _ | grep -q "^[[:space:]]*$1\>" || echo "$1"
`

// ownerReads ask for what decides a key besides the files: the firewall's two files, and its kernel module.
func ownerReads(key string) (ofFirewall, ofModule []transport.Command) {
	if firewallSets[unalias(key)] != 0 {
		ofFirewall = []transport.Command{textProbe("/etc/pve/firewall/cluster.fw"), textProbe("/etc/pve/local/host.fw")}
	}
	for beginning, name := range moduleOfKeys {
		if strings.HasPrefix(unalias(key), beginning) {
			ofModule = []transport.Command{{Script: askLate, Argv: []string{name}}}
		}
	}
	return ofFirewall, ofModule
}

func reportOverruled(t module.Target, subject, text, fix string) {
	t.Output().Found(finding.Finding{Subject: subject, Host: t.Host().Name, State: finding.Overruled, Text: text, Fix: fix})
}
