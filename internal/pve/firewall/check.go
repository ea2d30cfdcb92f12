package firewall

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Fault is a part of a file that Proxmox VE would skip, misread or fail to load.
type Fault struct {
	// At is its place in a task: "group[0].rule[2].source". Line is the part as the file has it.
	At, Line string
	Err      error
}

func (f Fault) String() string { return fmt.Sprintf("%q: %v", f.Line, f.Err) }

// Check finds the faults of a file. cluster is the cluster's file; with nil, names that it may define are not checked.
func (f File) Check(cluster *File) []Fault {
	c := checker{file: f, cluster: cluster}
	if f.Scope == Cluster {
		c.cluster = &f
	}
	for _, name := range slices.Sorted(maps.Keys(f.Options)) {
		c.add("options", name, cmp.Or(checkOption(f.Scope, name, f.Options[name]), loadableOption(name, f.Options[name])))
	}
	const longestName, longestGroup = 60, 18 // a reference with its scope has at most 64 characters
	for i, a := range f.Aliases {
		at := fmt.Sprintf("alias[%d].", i)
		c.definition(at, "alias", a.Name, a.Comment, longestName)
		network, err := parseNetwork(a.CIDR)
		if f.Scope == Cluster && strings.EqualFold(a.Name, "local_network") && network.Bits() == 0 {
			err = unloadable(`local_network becomes part of the IP set "management", which cannot contain a /0 network`)
		}
		c.add(at+"cidr", a.String(), err)
	}
	for i, s := range f.Sets {
		at := fmt.Sprintf("ip_set[%d].", i)
		c.definition(at, "IP set", s.Name, s.Comment, longestName)
		c.entries(at+"entries", s)
	}
	c.rules("", f.Rules)
	for i, g := range f.Groups {
		at := fmt.Sprintf("group[%d].", i)
		c.definition(at, "group", g.Name, g.Comment, longestGroup)
		c.rules(at, g.Rules)
	}
	return c.faults
}

type checker struct {
	file    File
	cluster *File
	defined []string
	faults  []Fault
}

func (c *checker) add(at, line string, err error) {
	if err != nil {
		c.faults = append(c.faults, Fault{at, line, err})
	}
}

var (
	validName     = lazy.Compile(`^` + namePattern + `$`)
	nodeInterface = lazy.Compile(`^[a-zA-Z]\w{1,20}([:.]\d+)?$`)
	guestNIC      = lazy.Compile(`^net\d+$`)
)

func (c *checker) definition(at, what, name, comment string, longest int) {
	key := what + " " + strings.ToLower(name)
	switch {
	case !validName.MatchString(name) || len(name) > longest:
		c.add(at+"name", name, fmt.Errorf("the name must have 2 to %d letters, digits, - or _, and begin with a letter", longest))
	case slices.Contains(c.defined, key):
		c.add(at+"name", name, fmt.Errorf("%s is defined twice: names are not case-sensitive", key))
	}
	c.defined = append(c.defined, key)
	c.add(at+"comment", name, checkComment(comment))
}

func checkComment(text string) error {
	if strings.ContainsFunc(text, func(r rune) bool { return unicode.IsControl(r) && r != '\t' }) {
		return errors.New("a comment must be one line")
	}
	return nil
}

func (c *checker) entries(at string, s Set) {
	seen := map[string]bool{}
	for _, e := range s.Entries {
		network, err := parseNetwork(e.Value)
		if ref, ok := parseReference(e.Value); ok && ref.mark == "" {
			var owner *File
			if owner, err = c.resolve(ref); owner != nil {
				network = owner.alias(ref.name)
			}
		}
		value := c.file.normalAddress(e.Value)
		switch {
		case err != nil:
		case network.Bits() == 0:
			err = errors.New("an IP set cannot contain a /0 network: to match all addresses, omit \"source\" or \"dest\" in the rule")
		case seen[value]:
			err = fmt.Errorf("%s is in the set twice", value)
		default:
			err = checkComment(e.Comment)
		}
		seen[value] = true
		c.add(at, e.String(), err)
	}
}

// resolve finds the file that defines a name; nil without an error if that cannot be known.
func (c *checker) resolve(ref reference) (*File, error) {
	var owner *File
	switch scope := c.file.qualify(ref).scope; {
	case ref.ofSDN() || scope == "dc/" && c.cluster == nil:
		return nil, nil
	case scope == "dc/":
		owner = c.cluster
	case scope == "guest/" && c.file.Scope == Guest:
		owner = &c.file
	default:
		return nil, fmt.Errorf("a name with the prefix %s cannot be used here", scope)
	}
	switch {
	case owner.defines(ref):
		return owner, nil
	case ref.mark == "":
		return nil, unknown("alias", ref.name, owner.names(""))
	}
	return nil, unknown("IP set", ref.name, owner.names("+"))
}

// rules checks the rules of the file, or with a prefix those of a group.
func (c *checker) rules(prefix string, rules []Rule) {
	for i, r := range rules {
		if field, err := c.rule(r, prefix != ""); err != nil {
			c.add(fmt.Sprintf("%srule[%d].%s", prefix, i, field), r.String(), err)
		}
	}
}

// rule returns the first fault of a rule, and the argument that has it.
func (c *checker) rule(r Rule, inGroup bool) (string, error) {
	switch {
	case checkComment(r.Comment) != nil:
		return "comment", checkComment(r.Comment)
	case r.Interface == "":
	case inGroup:
		return "interface", errors.New("a rule in a group cannot have an interface: set the interface in the rule that uses the group")
	case c.file.Scope == Guest && !guestNIC.MatchString(r.Interface):
		return "interface", fmt.Errorf("%q is not a guest's NIC, such as net0", r.Interface)
	case !nodeInterface.MatchString(r.Interface):
		return "interface", fmt.Errorf("%q is not a valid interface name", r.Interface)
	}
	switch {
	case r.Direction == Include:
		return "group", c.include(r, inGroup)
	case r.Direction != In && r.Direction != Out && (r.Direction != Forward || c.file.Scope == Guest):
		return "direction", fmt.Errorf("a %s cannot have rules with the direction %s", c.file.Scope, strings.ToLower(r.Direction))
	case r.Action != Accept && r.Action != Drop && r.Action != Reject:
		return "action", errors.New(`a rule needs a group, or the action "accept", "drop" or "reject"`)
	case r.Direction == Forward && r.Action == Reject:
		return "action", errors.New(`forwarded packets cannot be rejected: use "drop"`)
	case r.Log != "" && !slices.Contains(strings.Split(logLevels, "|"), r.Log):
		return "log", fmt.Errorf("%q is not a log level", r.Log)
	}
	if field, err := checkService(r); err != nil {
		return field, err
	}
	if field, err := c.addresses(r); err != nil || r.Disabled {
		return field, err
	}
	return loadableRule(r)
}

func (c *checker) include(r Rule, inGroup bool) error {
	switch {
	case inGroup:
		return errors.New("a group cannot use another group")
	case r != Rule{Direction: Include, Action: r.Action, Interface: r.Interface, Comment: r.Comment, Disabled: r.Disabled}:
		return errors.New("a rule with a group takes only the arguments \"interface\", \"comment\" and \"enabled\"")
	case !validName.MatchString(r.Action):
		return fmt.Errorf("%q is not a valid group name", r.Action)
	case c.cluster == nil:
		return nil
	}
	names := lists.Map(c.cluster.Groups, func(g Group) string { return g.Name })
	if !slices.Contains(names, r.Action) {
		return unknown("group", r.Action, names)
	}
	return nil
}

// checkService checks the macro, the protocol and the ports.
func checkService(r Rule) (string, error) {
	if r.Macro != "" {
		return "macro", checkMacro(r)
	}
	number := protocolNumber(r.Protocol)
	types := icmpTypes[number]
	switch {
	case r.Protocol != "" && number == "":
		return "protocol", unknown("protocol", r.Protocol, slices.Sorted(maps.Keys(protocols)))
	case r.ICMPType != "" && (types == nil || r.Protocol == number || r.DPort != ""):
		return "icmp_type", errors.New(`an ICMP type needs the protocol "icmp" or "icmpv6", and no ports`)
	case r.ICMPType != "" && !slices.Contains(types, r.ICMPType):
		return "icmp_type", unknown("ICMP type", r.ICMPType, types)
	case slices.Contains(types, r.DPort) && strings.HasPrefix(r.Protocol, "icmp"): // the older way to name a type
		r.DPort = ""
	}
	for _, p := range []parameter{{"ports", &r.DPort}, {"source_ports", &r.SPort}} {
		if *p.value == "" {
			continue
		}
		if !slices.Contains([]string{"6", "17", "33", "132", "136"}, number) {
			return p.flag, errors.New(`ports need a protocol that has ports: set the rule's protocol, for example to "tcp" or "udp"`)
		}
		if _, err := parsePorts(*p.value); err != nil {
			return p.flag, err
		}
	}
	return "", nil
}

func checkMacro(r Rule) error {
	if macros[macroName(r.Macro)] == "" {
		return unknown("macro", r.Macro, slices.Sorted(maps.Keys(macros)))
	}
	for _, part := range r.expand() {
		if r.Protocol != "" && r.Protocol != part.Protocol || r.DPort != "" && r.DPort != part.DPort || r.SPort+r.ICMPType != "" {
			return errors.New("a macro sets the protocol and the ports: specify either the macro, or the protocol and ports")
		}
	}
	return nil
}

func (c *checker) addresses(r Rule) (string, error) {
	// The families that the rule is tied to, as whether each is IPv4.
	families := map[bool]bool{}
	if number := protocolNumber(r.Protocol); icmpTypes[number] != nil {
		families[number == "1"] = true
	}
	for _, p := range []parameter{{"source", &r.Source}, {"dest", &r.Dest}} {
		if ref, ok := parseReference(*p.value); ok {
			owner, err := c.resolve(ref)
			if err != nil {
				return p.flag, err
			}
			if owner != nil && ref.mark == "" {
				families[owner.alias(ref.name).Addr().Is4()] = true
			}
		} else if *p.value != "" {
			spans, err := parseSpans(*p.value)
			if err != nil {
				return p.flag, err
			}
			families[spans[0].first.Is4()] = true
		}
		if len(families) > 1 {
			return p.flag, errMixed
		}
	}
	return "", nil
}
