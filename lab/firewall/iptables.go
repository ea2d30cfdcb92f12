package firewall

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// commandList is where the daemon leaves what it gives to iptables-restore.
const commandList = "/var/lib/pve-firewall/ip4cmdlist"

// matches are the words that iptables gets for the interface, the protocol and the ports of a rule.
func matches(options map[string]string) (text string) {
	for _, flag := range []string{"i", "p", "sport", "dport"} {
		switch value := options[flag]; {
		case value == "":
		case len(flag) == 1:
			text += fmt.Sprintf(" -%s %s", flag, value)
		case strings.Contains(value, ","):
			text += fmt.Sprintf(" --match multiport --%ss %s", flag, value)
		default:
			text += fmt.Sprintf(" --%s %s", flag, value)
		}
	}
	return text
}

// refusals are some of those of iptables-restore (1.8, legacy).
var refusals = map[*regexp.Regexp]string{
	regexp.MustCompile(`-p (?:udplite|136) .*(--[sd]port) `): `unknown option "%s"`,
	regexp.MustCompile(` -i (\S{16,})`):                      "interface name `%s' must be shorter than IFNAMSIZ (15)",
}

// refused finds the first line that iptables-restore does not take; its number is 0 if there is none.
func refused(lines []string) (number int, why string) {
	for i, line := range lines {
		for pattern, text := range refusals {
			if m := pattern.FindStringSubmatch(line); m != nil {
				return i + 1, fmt.Sprintf(text, m[1])
			}
		}
	}
	return 0, ""
}

func (s *ruleset) loadable() bool {
	if s == nil {
		return true
	}
	number, _ := refused(s.commands)
	return number == 0
}

const tryHelp = "Try `iptables-restore -h' or 'iptables-restore --help' for more information."

func testRestore(_ context.Context, p *machine.Proc) int {
	if !slices.Equal(p.Args(), []string{"--test", "-n"}) {
		return p.Fail(2, "only --test -n is simulated")
	}
	var lines []string
	for s := bufio.NewScanner(p.Stdin); s.Scan(); {
		lines = append(lines, s.Text())
	}
	number, why := refused(lines)
	if number == 0 {
		return 0
	}
	return pvetool.Die(p, 2, "iptables-restore v1.8.11 (legacy): %s\nError occurred at line: %d\n%s", why, number, tryHelp)
}

// save is iptables-save: the loaded rules of the files, without their addresses.
func (d *daemon) save(_ context.Context, p *machine.Proc) int {
	d.mu.Lock()
	active := d.active
	d.mu.Unlock()
	if active != nil {
		p.Println(strings.ReplaceAll(strings.Join(active.commands, "\n"), "-j REJECT", "-j PVEFW-reject"))
	}
	return 0
}

var (
	guestOn     = regexp.MustCompile(`(?im)^enable:\s*1`)
	filteredNIC = regexp.MustCompile(`(?m)^net(\d+):.*\bfirewall=1`)
)

// guestCommands are the rules of the node's guests, for each NIC that is filtered. No packet meets them.
func (d *daemon) guestCommands() (lines []string) {
	guests := d.node.Guests()
	for _, id := range slices.Sorted(maps.Keys(guests)) {
		text := string(d.node.Peek(fmt.Sprintf("firewall/%d.fw", id)))
		if !guestOn.MatchString(text) {
			continue
		}
		device := either(strings.Contains(guests[id], "/lxc/"), "veth", "tap")
		conf := d.node.Peek(guests[id])
		for _, nic := range filteredNIC.FindAllSubmatch(conf, -1) {
			for line := range strings.Lines(text) {
				bare, _, _ := strings.Cut(line, "#")
				if r, _, err := splitRule(strings.TrimSpace(bare)); err == nil && (r.direction == "in" || r.direction == "out") {
					lines = append(lines, r.command(fmt.Sprintf("%s%di%s", device, id, nic[1])))
				}
			}
		}
	}
	return lines
}

func (r rule) command(chain string) string {
	return fmt.Sprintf("-A %s-%s%s -j %s", chain, strings.ToUpper(r.direction), r.matches, r.action)
}
