package claim

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// claims are those that a task makes of one object.
func claims(task func(Object)) []Claim {
	var sheet Sheet
	task(Object{ID: "/guests/100", sheet: &sheet})
	return sheet.Claims
}

func set(field, value string) Claim { return claims(func(o Object) { o.Set(field, value) })[0] }

func ensure(word string) Claim { return claims(func(o Object) { o.Ensure(word) })[0] }

func property(name, value string) Claim {
	parse := func(text string) map[string]string {
		name, value, _ := strings.Cut(text, "=")
		return map[string]string{name: value}
	}
	return claims(func(o Object) { o.Property("net0", name, value, parse) })[0]
}

func TestWhichClaimsContradict(t *testing.T) {
	anyCase := set("name", "WEB")
	anyCase.Same = func(_, a, b string) bool { return strings.EqualFold(a, b) }
	for name, c := range map[string]struct {
		a, b Claim
		want bool
	}{
		"one value":                 {set("name", "web"), set("name", "web"), false},
		"two values":                {set("name", "web"), set("name", "db"), true},
		"set and unset":             {set("name", "web"), set("name", ""), true},
		"two fields":                {set("name", "web"), set("pool", "db"), false},
		"two spellings":             {set("name", "web"), anyCase, false},
		"more than a spelling":      {set("name", "db"), anyCase, true},
		"present and absent":        {ensure(""), ensure("absent"), true},
		"two ways to be present":    {ensure("latest"), ensure("present"), false},
		"two values of a property":  {property("tag", "5"), property("tag", "6"), true},
		"two properties":            {property("tag", "5"), property("mtu", "9000"), false},
		"a field with the property": {property("tag", "5"), set("net0", "tag=5"), false},
		"a field without it":        {property("tag", "5"), set("net0", "mtu=9000"), true},
	} {
		assert.Equal(t, c.want, c.a.Contradicts(c.b), name)
		assert.Equal(t, c.want, c.b.Contradicts(c.a), name+", reversed")
	}
}

func TestAClaimShowsNoSecret(t *testing.T) {
	hidden := set("content", "hunter2")
	hidden.Hidden = true
	for want, c := range map[string]Claim{
		`state = "stopped"`: set("state", "stopped"),
		`net0 (tag) = "5"`:  property("tag", "5"),
		"no pool":           set("pool", ""),
		"its own content":   hidden,
		"its own password":  set("password", "hunter2"),
		"its own proxy":     set("proxy", "http://ann:hunter2@proxy.example"),
		"its own notes":     set("notes", "two\nlines"),
		"its own comment":   set("comment", strings.Repeat("x", longestShown+1)),
	} {
		assert.Equal(t, want, c.String())
	}
}

func TestOnlyGivenArgumentsAreClaimed(t *testing.T) {
	args := struct {
		Autostart *bool             `hcl:"autostart,optional"`
		Tags      []string          `hcl:"tags"`
		Options   map[string]string `hcl:"options"`
		Pool      string            `hcl:"pool"`
		Timeout   int               `hcl:"timeout"`
	}{new(false), []string{"b", "a", "b"}, map[string]string{"cpu": "host"}, "", 5}
	all := claims(func(o Object) {
		o.Arguments(args, "autostart", "tags", "options", "pool")
		o.Ensure("")
	})
	var got []string
	for _, c := range slices.SortedFunc(slices.Values(all), Compare) {
		got = append(got, c.String())
	}
	assert.Equal(t, []string{`ensure = "present"`, `autostart = "false"`, `options.cpu = "host"`, `tags = "a,b"`}, got)
}

func TestWhichObjectsAreTwins(t *testing.T) {
	mac, address := Key{"MAC", "bc:24:11:00:00:01"}, Key{"address", "192.0.2.5"}
	thing := func(id string, keys ...Key) Thing { return Thing{ID: id, Keys: keys} }
	old, twin := thing("old", mac, address), thing("new", mac)
	for name, c := range map[string]struct {
		existing, planned []Thing
		removed           string
		want              []Duplicate
	}{
		"of an existing one":      {[]Thing{old}, []Thing{twin}, "", []Duplicate{{0, old, []string{"MAC"}}}},
		"of a planned one":        {nil, []Thing{twin, old}, "", []Duplicate{{1, twin, []string{"MAC"}}}},
		"other keys":              {[]Thing{thing("old", address)}, []Thing{twin}, "", nil},
		"itself":                  {[]Thing{old}, []Thing{old}, "", nil},
		"the original is removed": {[]Thing{old}, []Thing{twin}, "old", nil},
		"it gives up the key":     {[]Thing{old}, []Thing{twin, thing("old", address)}, "", nil},
		"twins before the plan":   {[]Thing{old, twin}, []Thing{twin}, "", nil},
		"in two keys": {
			[]Thing{old}, []Thing{thing("new", mac, address)}, "", []Duplicate{{0, old, []string{"MAC", "address"}}},
		},
	} {
		var sheet Sheet
		for _, p := range c.planned {
			Object{ID: p.ID, sheet: &sheet}.Keys("guest", p.Keys, func() []Thing { return c.existing })
		}
		assert.Equal(t, c.want, FindDuplicates(sheet.KeyedObjects, func(id string) bool { return id == c.removed }), name)
	}
}
