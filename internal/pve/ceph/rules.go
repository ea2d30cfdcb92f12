package ceph

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/unread"
)

// Rule is a CRUSH rule.
type Rule struct {
	ID      int
	Name    string
	Erasure bool
	// Root and Class are what it takes from ("default", "ssd"); Domain is what it spreads copies over ("host").
	Root, Class, Domain string
	// Per is how many copies each of the domains gets, on hosts of their own: 0 for one, which is what most rules do.
	Per int
	// Custom says that its steps are not those of a rule that Ceph or pxrun writes, so the fields above may not describe it.
	Custom bool
}

// Over says what the rule spreads copies over: "host", "2 hosts of each datacenter".
func (r Rule) Over() string {
	if r.Per > 0 {
		return fmt.Sprintf("%d hosts of each %s", r.Per, r.Domain)
	}
	return r.Domain
}

const ruleErasure = 3

// usualSteps matches a rule with one copy in each failure domain, or with several hosts in each.
var usualSteps = lazy.Compile(`^take 0 ;(choose\w+ 0 \w+;|choose_firstn 0 \w+;chooseleaf_firstn [1-9] host;)emit 0 ;$`)

// ParseRules reads the output of ceph osd crush rule dump -f json.
func ParseRules(text []byte) ([]Rule, error) {
	var raw []struct {
		ID    int    `json:"rule_id"`
		Name  string `json:"rule_name"`
		Type  int    `json:"type"`
		Steps []struct {
			Op   string `json:"op"`
			Item string `json:"item_name"`
			Type string `json:"type"`
			Num  int    `json:"num"`
		} `json:"steps"`
	}
	if err := unread.DecodeJSON("ceph osd crush rule dump -f json", text, &raw); err != nil {
		return nil, err
	}
	rules := make([]Rule, 0, len(raw))
	for _, r := range raw {
		rule := Rule{ID: r.ID, Name: r.Name, Erasure: r.Type == ruleErasure}
		shape := ""
		for _, s := range r.Steps {
			if !strings.HasPrefix(s.Op, "set_") {
				shape += fmt.Sprintf("%s %d %s;", s.Op, s.Num, s.Type)
			}
			switch {
			case s.Op == "take":
				rule.Root, rule.Class, _ = strings.Cut(s.Item, "~")
			case strings.HasPrefix(s.Op, "choose") && rule.Domain == "":
				rule.Domain = s.Type
			case strings.HasPrefix(s.Op, "choose") && s.Type == "host":
				rule.Per = s.Num
			case strings.HasPrefix(s.Op, "choose"):
				rule.Domain = s.Type // of other steps the last says where copies lie
			}
		}
		rule.Custom = !usualSteps.MatchString(shape)
		rules = append(rules, rule)
	}
	return rules, nil
}

// Filesystem is a CephFS.
type Filesystem struct {
	Name      string   `json:"name"`
	Metadata  string   `json:"metadata_pool"`
	DataPools []string `json:"data_pools"`
}

// Pools are all pools of the file system, that of its metadata first.
func (f Filesystem) Pools() []string { return append([]string{f.Metadata}, f.DataPools...) }

// ParseFilesystems reads the output of ceph fs ls -f json.
func ParseFilesystems(text []byte) ([]Filesystem, error) {
	var list []Filesystem
	if err := unread.DecodeJSON("ceph fs ls -f json", text, &list); err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b Filesystem) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}
