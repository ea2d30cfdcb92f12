package firewall

import (
	"cmp"
	"slices"
	"strings"
)

// Normal returns the file in the one spelling that all files with its meaning share, such as the one that the web
// interface writes: sorted, without defaults, and with the scope of each name.
func (f File) Normal() File {
	n := File{Scope: f.Scope, Options: map[string]string{}, Rules: f.normalRules(f.Rules), Skipped: f.Skipped}
	for name, value := range f.Options {
		if value = normalOption(name, value); value != options[f.Scope][name].preset {
			n.Options[name] = value
		}
	}
	for _, a := range f.Aliases {
		n.Aliases = append(n.Aliases, Alias{strings.ToLower(a.Name), f.normalAddress(a.CIDR), strings.TrimSpace(a.Comment)})
	}
	for _, s := range f.Sets {
		entries := slices.Clone(s.Entries)
		for i := range entries {
			entries[i].Value = f.normalAddress(entries[i].Value)
		}
		slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Value, b.Value) })
		n.Sets = append(n.Sets, Set{s.Name, strings.TrimSpace(s.Comment), slices.Compact(entries)})
	}
	for _, g := range f.Groups {
		n.Groups = append(n.Groups, Group{g.Name, strings.TrimSpace(g.Comment), f.normalRules(g.Rules)})
	}
	slices.SortFunc(n.Aliases, func(a, b Alias) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(n.Sets, func(a, b Set) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(n.Groups, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	return n
}

func normalOption(name, value string) string {
	switch {
	case strings.HasPrefix(name, "policy_"):
		return strings.ToUpper(value)
	case name == "layer2_protocols":
		return value
	case name == "log_ratelimit":
		parts := strings.Split(strings.ToLower(value), ",")
		for i, part := range parts {
			if len(part) == 1 {
				parts[i] = "enable=" + part
			}
		}
		return strings.Join(slices.Sorted(slices.Values(parts)), ",")
	}
	return strings.ToLower(value)
}

func (f File) normalRules(rules []Rule) []Rule {
	rules = slices.Clone(rules)
	for i := range rules {
		r := &rules[i]
		r.Macro, r.Comment = macroName(r.Macro), strings.TrimSpace(r.Comment)
		for _, address := range []*string{&r.Source, &r.Dest} {
			if network, err := parseNetwork(*address); err != nil || network == network.Masked() { // else the rule is faulty
				*address = f.normalAddress(*address)
			}
		}
		if r.Log == "nolog" {
			r.Log = ""
		}
	}
	return rules
}

func (f File) normalAddress(text string) string {
	if ref, ok := parseReference(text); ok {
		ref = f.qualify(ref)
		return ref.mark + ref.scope + ref.name
	}
	switch network, err := parseNetwork(text); {
	case err != nil:
		return text
	case network.IsSingleIP():
		return network.Addr().String()
	default:
		return network.Masked().String()
	}
}
