package firewall

import (
	"cmp"
	"slices"
	"strings"
)

// Rewrite is the text of the file with as much of an old text as still holds: the spelling and order of the lines that
// stay, and the comments between them.
func (f File) Rewrite(old string) string {
	f = f.Normal()
	plain := f.String()
	have, tail := f.outline(old)
	if plain == "" || old == "" {
		return plain
	}
	want, _ := f.outline(plain)
	for _, sections := range [][]passage{inOldOrder(have, want), want} { // the old order may use a name too early
		text := joinSections(have, sections) + tail
		back := Parse(f.Scope, text)
		if back.Normal().String() == plain && len(back.Check(nil)) <= len(f.Check(nil)) {
			return text
		}
	}
	return plain
}

// passage is a line of a file, or a section with its lines.
type passage struct {
	// lead are the comments and empty lines above it.
	lead, text string
	// key is what it is about, and meaning its normal spelling. An option at its default has no meaning.
	key, meaning string
	lines        []passage
	// ordered says that the order of the lines counts.
	ordered bool
}

// outline splits a text into sections, with the meaning that its lines would have in f. It leaves out what has no effect.
func (f File) outline(text string) (sections []passage, tail string) {
	p := parser{File: File{Scope: f.Scope, Options: map[string]string{}}}
	for raw := range strings.Lines(text) {
		raw = strings.TrimSuffix(raw, "\n") + "\n"
		line := strings.TrimSpace(raw)
		last := len(sections) - 1
		belowHeader := last >= 0 && len(sections[last].lines) == 0 && tail == ""
		switch m := header.FindStringSubmatch(line); {
		case line == "" && belowHeader:
			sections[last].text += raw
		case line == "" || line[0] == '#':
			tail += raw
		case !p.read(line):
		case m != nil:
			key := p.section + " " + strings.ToLower(m[3])
			ordered := p.section == "rules" || p.section == "group"
			sections = append(sections, passage{lead: tail, text: raw, key: key, meaning: key + "#" + m[4], ordered: ordered})
			tail = ""
		default:
			key, meaning := f.meaning(&p, line)
			sections[last].lines = append(sections[last].lines, passage{lead: tail, text: raw, key: key, meaning: meaning})
			tail = ""
		}
	}
	return sections, tail
}

// meaning is that of the line which a parser has just read.
func (f File) meaning(p *parser, line string) (key, meaning string) {
	rules := p.Rules
	switch p.section {
	case "options":
		name, _, _ := strings.Cut(strings.ToLower(line), ":")
		alone := File{Scope: f.Scope, Options: map[string]string{name: p.Options[name]}}
		return name, alone.Normal().Options[name]
	case "aliases":
		alias := File{Aliases: p.Aliases[len(p.Aliases)-1:]}.Normal().Aliases[0]
		return alias.Name, alias.String()
	case "ipset":
		entry := ParseEntry(line)
		entry.Value = f.normalAddress(entry.Value)
		return entry.Value, entry.String()
	case "group":
		rules = p.Groups[len(p.Groups)-1].Rules
	}
	rule := f.normalRules(rules[len(rules)-1:])[0].String()
	return rule, rule
}

// joinSections writes the wanted sections over those that a file has.
func joinSections(have, want []passage) string {
	for at, old := range have { // a section that says nothing may stay
		says := slices.ContainsFunc(old.lines, func(l passage) bool { return l.meaning != "" })
		named := !strings.HasSuffix(old.key, " ")
		if !says && !named && indexOf(want, old.key) < 0 {
			old.lines = nil
			want = slices.Insert(slices.Clone(want), min(at, len(want)), old)
		}
	}
	return merge(have, want, func(old, section passage) string {
		lines := slices.Clone(section.lines)
		for _, l := range old.lines {
			if l.meaning == "" && indexOf(lines, l.key) < 0 {
				lines = append(lines, l)
			}
		}
		if !section.ordered {
			lines = inOldOrder(old.lines, lines)
		}
		return spell(old, section) + merge(old.lines, lines, spell)
	})
}

// spell is the old text of a line if it means what is wanted. An alias that changes keeps the capitals of its name.
func spell(old, want passage) string {
	if old.key != want.key {
		return want.text
	}
	if old.meaning == want.meaning {
		return old.text
	}
	name := strings.Fields(old.text)[0]
	if rest, ok := strings.CutPrefix(want.text, strings.ToLower(name)+" "); ok {
		return name + " " + rest
	}
	return want.text
}

// merge writes the wanted passages, each below the comments of its old counterpart. The comments of one that goes stay
// in their place.
func merge(have, want []passage, write func(old, want passage) string) string {
	unpaired := slices.Clone(have)
	pairs := make([]int, len(want))
	for i, w := range want {
		pairs[i] = indexOf(unpaired, w.key)
		if pairs[i] >= 0 {
			unpaired[pairs[i]] = passage{}
		}
	}
	var b strings.Builder
	keepComments := func(from int) {
		for at := from; at < len(have) && unpaired[at].text != ""; at++ {
			if strings.TrimSpace(have[at].lead) != "" {
				b.WriteString(have[at].lead)
			}
		}
	}
	keepComments(0)
	for i, at := range pairs {
		if at < 0 {
			b.WriteString(want[i].lead + write(passage{}, want[i]))
			continue
		}
		b.WriteString(have[at].lead + write(have[at], want[i]))
		keepComments(at + 1)
	}
	return b.String()
}

// inOldOrder sorts the wanted passages as the old ones are. A new one stays behind its predecessor.
func inOldOrder(have, want []passage) []passage {
	places := map[string]int{}
	place := -1
	for _, w := range want {
		if at := indexOf(have, w.key); at >= 0 {
			place = at
		}
		places[w.key] = place
	}
	return slices.SortedStableFunc(slices.Values(want), func(a, b passage) int {
		return cmp.Compare(places[a.key], places[b.key])
	})
}

func indexOf(list []passage, key string) int {
	return slices.IndexFunc(list, func(p passage) bool { return p.key == key })
}
