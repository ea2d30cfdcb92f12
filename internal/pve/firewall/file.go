// Package firewall reads, checks and writes the files of the Proxmox VE firewall, and decides what they do to a packet.
// It follows pve-firewall 6.0.4 with the iptables back end, and does no I/O.
package firewall

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Scope is what a file is for.
type Scope string

// The scopes.
const (
	Cluster Scope = "cluster"
	Node    Scope = "node"
	Guest   Scope = "guest"
)

// Directions of rules. A rule with the direction Include stands for the rules of the group that its action names.
const (
	In      = "IN"
	Out     = "OUT"
	Forward = "FORWARD"
	Include = "GROUP"
)

// Actions of rules and policies.
const (
	Accept = "ACCEPT"
	Drop   = "DROP"
	Reject = "REJECT"
)

// File is cluster.fw, host.fw or VMID.fw.
type File struct {
	Scope   Scope
	Options map[string]string
	Aliases []Alias
	Sets    []Set
	Rules   []Rule
	Groups  []Group
	// Skipped are the lines that Proxmox VE cannot use, whatever other files hold.
	Skipped []string
	// disordered says that a name is used before its definition.
	disordered bool
}

// Alias names an address or a network.
type Alias struct{ Name, CIDR, Comment string }

// Set is an IP set.
type Set struct {
	Name, Comment string
	Entries       []Entry
}

// Entry is an address, network or alias in a set. Except takes it out of a wider entry.
type Entry struct {
	Value, Comment string
	Except         bool
}

// Group is a security group.
type Group struct {
	Name, Comment string
	Rules         []Rule
}

// Rule is one line of rules, with the words of the file.
type Rule struct {
	Direction, Action, Macro         string
	Interface, Source, Dest          string
	Protocol, DPort, SPort, ICMPType string
	Log, Comment                     string
	Disabled                         bool
}

type parameter struct {
	flag  string
	value *string
}

// parameters are in the order in which Proxmox VE writes them.
func (r *Rule) parameters() []parameter {
	return []parameter{
		{"i", &r.Interface}, {"source", &r.Source}, {"dest", &r.Dest}, {"p", &r.Protocol},
		{"dport", &r.DPort}, {"sport", &r.SPort}, {"log", &r.Log}, {"icmp-type", &r.ICMPType},
	}
}

func (r Rule) String() string {
	text := r.Direction + " " + r.Action
	if r.Macro != "" {
		text = fmt.Sprintf("%s %s(%s)", r.Direction, r.Macro, r.Action)
	}
	if r.Disabled {
		text = "|" + text
	}
	for _, p := range r.parameters() {
		if *p.value != "" {
			text += " -" + p.flag + " " + *p.value
		}
	}
	return commented(text, r.Comment)
}

func (a Alias) String() string { return commented(a.Name+" "+a.CIDR, a.Comment) }

func (e Entry) String() string {
	if e.Except {
		return commented("!"+e.Value, e.Comment)
	}
	return commented(e.Value, e.Comment)
}

func commented(text, comment string) string {
	if comment == "" {
		return text
	}
	return text + " # " + comment
}

// String is the text of the file. Names are defined before they are used, which Proxmox VE requires.
func (f File) String() string {
	var b strings.Builder
	if len(f.Options) > 0 {
		b.WriteString("[OPTIONS]\n\n")
		for _, name := range slices.Sorted(maps.Keys(f.Options)) {
			b.WriteString(name + ": " + f.Options[name] + "\n")
		}
		b.WriteString("\n")
	}
	if len(f.Aliases) > 0 {
		section(&b, "[ALIASES]", f.Aliases)
	}
	for _, s := range f.Sets {
		section(&b, commented("[IPSET "+s.Name+"]", s.Comment), s.Entries)
	}
	if len(f.Rules) > 0 {
		section(&b, "[RULES]", f.Rules)
	}
	for _, g := range f.Groups {
		section(&b, commented("[group "+g.Name+"]", g.Comment), g.Rules)
	}
	for _, line := range f.Skipped {
		b.WriteString("# has no effect: " + line + "\n")
	}
	return b.String()
}

func section[T fmt.Stringer](b *strings.Builder, head string, lines []T) {
	b.WriteString(head + "\n\n")
	for _, line := range lines {
		b.WriteString(line.String() + "\n")
	}
	b.WriteString("\n")
}

// Option is the value of an option, or its default.
func (f File) Option(name string) string {
	return cmp.Or(f.Options[name], options[f.Scope][name].preset)
}

// Enabled reports whether the file turns its scope's firewall on.
func (f File) Enabled() bool { return f.Option("enable") != "0" }

var (
	header    = lazy.Compile(`(?i)^\[(?:(options|aliases|rules)\]|(ipset|group)\s+(\S+)\]\s*(?:#\s*(.*))?)$`)
	aliasLine = lazy.Compile(`^(\S+)\s(\S+)$`)
	ruleLine  = lazy.Compile(`^(\|?)(\S+)\s+(?:(\S+)\((ACCEPT|DROP|REJECT)\)|(\S+))((?:\s+-\S+ \S+)*)$`)
)

// Parse reads a file. Like Proxmox VE, it skips what it cannot read.
func Parse(scope Scope, text string) File {
	p := parser{File: File{Scope: scope, Options: map[string]string{}}}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && !p.read(line) {
			p.Skipped = append(p.Skipped, line)
		}
	}
	return p.File
}

type parser struct {
	File
	section string
	// early are the uses of names that the file had not defined at that point.
	early map[string]string
}

func (p *parser) read(line string) bool {
	if m := header.FindStringSubmatch(line); m != nil {
		return p.open(strings.ToLower(m[1]+m[2]), strings.ToLower(m[3]), m[4])
	}
	text, comment := cutComment(line)
	switch p.section {
	case "options":
		name, value, _ := strings.Cut(line, ":")
		name, value = strings.ToLower(name), strings.TrimSpace(value)
		if checkOption(p.Scope, name, value) != nil {
			return false
		}
		p.Options[name] = value
	case "aliases":
		m := aliasLine.FindStringSubmatch(text)
		if m == nil {
			return false
		}
		p.define(strings.ToLower(m[1]))
		p.Aliases = slices.DeleteFunc(p.Aliases, func(a Alias) bool { return strings.EqualFold(a.Name, m[1]) })
		p.Aliases = append(p.Aliases, Alias{m[1], m[2], comment})
	case "ipset":
		set, entry := &p.Sets[len(p.Sets)-1], ParseEntry(line)
		p.use(line, entry.Value)
		set.Entries = append(set.Entries, entry)
	case "rules":
		return p.rule(&p.Rules, text, comment)
	case "group":
		return p.rule(&p.Groups[len(p.Groups)-1].Rules, text, comment)
	default:
		return false
	}
	return true
}

// open begins a section. A second set or group of the same name replaces the first.
func (p *parser) open(kind, name, comment string) bool {
	switch {
	case kind == "group" && p.Scope != Cluster, p.Scope == Node && (kind == "ipset" || kind == "aliases"):
		return false
	case kind == "ipset":
		p.define("+" + name)
		p.Sets = append(slices.DeleteFunc(p.Sets, func(s Set) bool { return s.Name == name }), Set{Name: name, Comment: comment})
	case kind == "group":
		p.Groups = slices.DeleteFunc(p.Groups, func(g Group) bool { return g.Name == name })
		p.Groups = append(p.Groups, Group{Name: name, Comment: comment})
	}
	p.section = kind
	return true
}

func (p *parser) use(line string, values ...string) {
	for _, value := range values {
		if ref, ok := parseReference(value); ok && !p.defines(ref) && (p.Scope == Cluster || ref.scope != "dc/") {
			if p.early == nil {
				p.early = map[string]string{}
			}
			p.early[ref.mark+ref.name] = line
		}
	}
}

func (p *parser) define(name string) {
	if line, ok := p.early[name]; ok {
		p.disordered = true
		p.Skipped = append(p.Skipped, line+" (it stands before the definition of "+name+")")
	}
}

func (p *parser) rule(list *[]Rule, text, comment string) bool {
	m := ruleLine.FindStringSubmatch(text)
	if m == nil {
		return false
	}
	r := Rule{Disabled: m[1] != "", Direction: strings.ToUpper(m[2]), Macro: m[3], Action: m[4] + m[5], Comment: comment}
	known := r.parameters()
	for pair := range slices.Chunk(strings.Fields(m[6]), 2) {
		flag := pair[0][1:]
		if len(flag) > len("-p") {
			flag = strings.Replace(strings.TrimPrefix(flag, "-"), "proto", "p", 1)
		}
		option, found := lists.Find(known, func(p parameter) bool { return p.flag == flag })
		if !found || len(pair) < 2 {
			return false
		}
		*option.value = pair[1]
	}
	p.use(text, r.Source, r.Dest)
	*list = append(*list, r)
	return true
}

// ParseEntry reads a line of a set: "!10.0.0.0/25 # comment".
func ParseEntry(line string) Entry {
	text, comment := cutComment(line)
	value, except := strings.CutPrefix(text, "!")
	return Entry{Value: strings.TrimSpace(value), Comment: comment, Except: except}
}

func cutComment(line string) (text, comment string) {
	text, comment, _ = strings.Cut(line, "#")
	return strings.TrimSpace(text), strings.TrimSpace(comment)
}
