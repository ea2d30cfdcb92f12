package firewall

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"sync"
)

// config is what cluster.fw and one node's host.fw say.
type config struct {
	aliases       map[string]netip.Prefix
	sets          map[string][]entry
	groups        map[string][]rule
	cluster, host scope
	// complaints are about the lines that were skipped.
	complaints []string
}

type scope struct {
	options map[string]string
	rules   []rule
}

// entry is a line of an IP set.
type entry struct {
	text   string
	except bool
}

const clusterFile = "firewall/cluster.fw"

var (
	plainSection  = regexp.MustCompile(`(?i)^\[(options|rules)\]$`)
	sharedSection = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?i)^\[(?:(aliases)\]$|(group|ipset)\s+(\S+)\]\s*(?:#.*)?$)`)
	})
	clusterOption = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(
			`(?i)^(enable:\s*\d+|ebtables:\s*[01]|policy_(in|out|forward):\s*(ACCEPT|DROP|REJECT)|log_ratelimit:\s*\S+)$`)
	})
	hostOption = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(
			`(?i)^((enable|nosmurfs|tcpflags|ndp|nftables):\s*[01]|(\w*log_\w+|nf_conntrack_\w+|protection_\w+):\s*\S*)$`)
	})
)

// parse reads the files of a node.
func parse(clusterText, hostText []byte) *config {
	c := &config{aliases: map[string]netip.Prefix{}, sets: map[string][]entry{}, groups: map[string][]rule{}}
	c.read(&c.cluster, clusterFile, clusterText)
	c.read(&c.host, "local/host.fw", hostText)
	return c
}

func (c *config) read(s *scope, file string, text []byte) {
	s.options = map[string]string{}
	var section, name string
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if m := plainSection.FindStringSubmatch(line); m != nil {
			section = strings.ToLower(m[1])
		} else if m := sharedSection().FindStringSubmatch(line); m != nil && s == &c.cluster {
			section, name = strings.ToLower(m[1]+m[2]), strings.ToLower(m[3])
			c.open(section, name)
		} else if complaint := c.add(s, section, name, line); complaint != "" {
			c.complaints = append(c.complaints, fmt.Sprintf("/etc/pve/%s (line %d)%s", file, i+1, complaint))
		}
	}
}

func (c *config) open(section, name string) {
	switch section {
	case "ipset":
		c.sets[name] = nil
	case "group":
		c.groups[name] = nil
	}
}

// add enters a line of a section, or says what is wrong with it.
func (c *config) add(s *scope, section, name, line string) (complaint string) {
	bare, _, _ := strings.Cut(line, "#")
	bare = strings.TrimSpace(bare)
	switch section {
	case "options":
		if s == &c.cluster && !clusterOption().MatchString(line) || s == &c.host && !hostOption().MatchString(line) {
			return fmt.Sprintf(": can't parse option '%s'", line)
		}
		key, value, _ := strings.Cut(line, ":")
		s.options[strings.ToLower(key)] = strings.ToUpper(strings.TrimSpace(value))
	case "aliases":
		words := strings.Fields(bare)
		network, ok := parseNetwork(words[len(words)-1])
		if len(words) != 2 || !ok {
			return ": value does not look like a valid IP address or CIDR network"
		}
		c.aliases[strings.ToLower(words[0])] = network
	case "ipset":
		text, except := strings.CutPrefix(bare, "!")
		text = strings.TrimSpace(text)
		if problem := c.faultOfEntry(text); problem != "" {
			return fmt.Sprintf(" - errors in ipset '%s': %s\n  cidr: %s", name, bare, problem)
		}
		c.sets[name] = append(c.sets[name], entry{text, except})
	case "rules", "group":
		text, disabled := strings.CutPrefix(bare, "|")
		r, options, err := splitRule(text)
		if err != nil {
			return ": " + err.Error()
		}
		switch err := c.verify(&r, options, section == "group"); {
		case err != nil:
			return fmt.Sprintf(" - errors in rule parameters: %s\n  %v", line, err)
		case disabled:
		case section == "group":
			c.groups[name] = append(c.groups[name], r)
		default:
			s.rules = append(s.rules, r)
		}
	default:
		return ": skip line - no section"
	}
	return ""
}

func (c *config) faultOfEntry(text string) string {
	switch _, ok := c.network(text); {
	case strings.HasSuffix(text, "/0"):
		return "a zero prefix is not allowed in ipset entries"
	case ok:
		return ""
	case aliasName.MatchString(text):
		return fmt.Sprintf("no such alias '%s'", setName(text))
	}
	return "value does not look like a valid IP address or CIDR network"
}
