package rolling_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// example causes a problem of one check on the lab. In all its texts, # stands for the number of a node.
type example struct {
	// name is that of the problem. Without a #, the check has only one subject here.
	name  string
	cause cause
	story func(exampleRun)
	shape func(*shape)
	// planOnly says that pxrun status does not make the check.
	planOnly bool
	// alsoNamed are further refusals of the first plan.
	alsoNamed string
	// dangerous says that accepting the problem risks an outage.
	dangerous bool
	// stopsGuest says that the fault itself stops the guest that the problem names.
	stopsGuest bool
}

func TestEveryCheckHasAnExampleOrAReason(t *testing.T) {
	var listed, catalogue []string
	for _, e := range examples {
		listed = append(listed, lists.Map(strings.Fields(e.name), checks.CheckOf)...)
	}
	slices.Sort(listed)
	listed = slices.Compact(listed)
	for _, names := range withoutExample {
		listed = append(listed, strings.Fields(names)...)
	}
	for _, entry := range checks.All() {
		catalogue = append(catalogue, entry.Name)
	}
	require.ElementsMatch(t, catalogue, listed, "each check belongs in either examples or withoutExample")
}

func TestScenarioCatalogue(t *testing.T) {
	t.Parallel()
	for _, e := range examples {
		t.Run(checks.CheckOf(e.name), func(t *testing.T) { e.play(t, e.story) })
	}
}

func (e example) play(t *testing.T, story func(exampleRun)) {
	s := three()
	s.guests = slices.Delete(s.guests, 2, 3) // its container only costs time
	s.args = append(s.args, "reboot=always")
	if e.shape != nil {
		e.shape(&s)
	}
	s.current = s.nodes
	inWorld(t, s, func(t *testing.T, w *world) {
		w.publishAll("kernel")
		for _, node := range s.names() {
			w.must(node, "apt-get update")
		}
		story(exampleRun{example: e, t: t, w: w, c: w.controller()})
	})
}

type exampleRun struct {
	example
	t *testing.T
	w *world
	c *controller
}

// stopsThePlan is the story of a problem that blocks an upgrade until it is overridden.
func stopsThePlan(r exampleRun) {
	name := r.causeProblem("2")
	out := r.requireRefusal(name)
	remedy := r.overrideFlags(out)
	assert.ElementsMatch(r.t, strings.Fields(name+" "+r.alsoNamed), namesIn(out), "one fault has one name")
	r.requireUpgrade("pve1,pve2", remedy...)
	switch {
	case slices.Contains(remedy, "policy=auto"): // Unlike an override, this policy covers the guests that appear later.
		r.cause(r.w, "3")
		code, out := r.c.runbook("plan", remedy...)
		require.Equal(r.t, done, code, out)
	case strings.Contains(r.name, "#"):
		r.requireRefusal(r.causeProblem("3"), remedy...)
	}
}

// onlyWarnsInThePlan is the story of a problem that matters only when a node joins.
func onlyWarnsInThePlan(r exampleRun) {
	name := r.causeProblem("2")
	code, out := r.c.runbook("plan")
	require.Equal(r.t, done, code, out)
	require.Contains(r.t, out, name)
}

// mustBeFixed is the story of a problem that can be accepted, but with which its own node cannot be upgraded.
func mustBeFixed(r exampleRun) {
	name := r.causeProblem("2")
	out := r.requireRefusal(name)
	require.Empty(r.t, r.firstAdvice(out).Alternatives)
	require.Subset(r.t, strings.Fields(name+" "+r.alsoNamed), namesIn(out))
}

// cannotBeAccepted is the story of a problem that neither its name nor a wildcard accepts.
func cannotBeAccepted(r exampleRun) {
	r.w.watch.end() // the fault itself may cost quorum
	defer func() { r.w.watch = newWatch(r.w) }()
	name := r.causeProblem("2")
	require.NotContains(r.t, r.requireRefusal(name, "--accept", "*"), "--accept "+name)
	code, out := r.c.runbook("plan", "--accept", name)
	require.NotEqual(r.t, done, code)
	require.Contains(r.t, out, "cannot be accepted")
}

// onlyInforms is the story of a problem that stops an upgrade neither in its plan nor later.
func onlyInforms(r exampleRun) {
	name := r.causeProblem("2")
	assert.Subset(r.t, r.acceptedByStatus(name), strings.Fields(name))
	r.requireUpgrade("pve2")
	if strings.Contains(r.name, "#") {
		others := r.causeProblem("3")
		for _, accepted := range r.acceptedByStatus(name) {
			require.NotContains(r.t, strings.Fields(others), accepted)
		}
	}
}

// stopsTheRun is the story of an incident that the update causes on two nodes.
func stopsTheRun(r exampleRun) {
	r.cause(r.w, "1")
	r.cause(r.w, "2")
	code, out := r.measure(r.c.upgrade, "--limit", "pve1,pve2", "--arg", "soak=40s")
	for _, number := range []string{"1", "2"} {
		require.NotEqual(r.t, done, code)
		require.Contains(r.t, namesIn(out), numbered(r.name, number))
		if !r.planOnly {
			require.Contains(r.t, namesIn(r.status()), numbered(r.name, number))
		}
		code, out = r.measure(r.c.resume, r.overrideFlags(out)...)
	}
	require.Equal(r.t, done, code, out)
}

func (r exampleRun) causeProblem(number string) (name string) {
	r.cause(r.w, number)
	r.w.pass(time.Minute)
	name = numbered(r.name, number)
	if !r.planOnly {
		assert.Subset(r.t, namesIn(r.status()), strings.Fields(name), "status")
	}
	return name
}

func (r exampleRun) status(flags ...string) string {
	_, out := r.c.run(append([]string{"status", "-v", "-i", r.w.path("site.hcl")}, flags...)...)
	r.t.Log(out)
	return out
}

func (r exampleRun) acceptedByStatus(names string) []string {
	flags := lists.Map(strings.Fields(names), func(name string) string { return "--accept=" + name })
	_, rest, _ := strings.Cut(r.status(flags...), "Accepted problems:\n")
	section, _, _ := strings.Cut(rest, "\n\n")
	return namesIn(section)
}

func (r exampleRun) requireRefusal(name string, flags ...string) string {
	code, out := r.c.runbook("plan", flags...)
	r.t.Log(out)
	require.Contains(r.t, namesIn(out), name, "plan")
	require.Equal(r.t, refused, code)
	return out
}

// requireUpgrade upgrades some nodes, and wants the first to have rebooted. The other may be off.
func (r exampleRun) requireUpgrade(nodes string, flags ...string) {
	first, _, _ := strings.Cut(nodes, ",")
	before := r.w.bootID(first)
	code, out := r.measure(r.c.upgrade, append([]string{"--limit", nodes}, flags...)...)
	require.Equal(r.t, done, code, "the upgrade stopped at %s", namesIn(out))
	require.NotEqual(r.t, before, r.w.bootID(first))
}

var (
	explainedFlag = regexp.MustCompile(`--accept '?([^'\s]+)`)
	namesLine     = regexp.MustCompile(`(?m)^ +(?:name|problem): +(.*)`)
)

// overrideFlags get past the problems of a refusal without a fix. They come from the last option of the remedy.
// Only pxrun explain may show them for a dangerous problem.
func (r exampleRun) overrideFlags(out string) (flags []string) {
	advice := r.firstAdvice(out)
	if r.dangerous {
		for _, name := range fullNamesIn(out) {
			require.NotRegexp(r.t, `accept ['"]?`+regexp.QuoteMeta(name), out)
			_, page := r.c.run("explain", name)
			require.Regexp(r.t, explainedFlag, page)
			flags = append(flags, "--accept", explainedFlag.FindStringSubmatch(page)[1])
		}
		return flags
	}
	require.NotEmpty(r.t, advice.Alternatives, "the remedy has no override")
	words := advice.Alternatives[len(advice.Alternatives)-1]
	for i, word := range words {
		if word == "--accept" || word == "--arg" {
			flags = append(flags, word, words[i+1])
		}
	}
	return flags
}

// namesIn lists the problems of a status or refusal, without the times of incidents.
func namesIn(out string) (names []string) {
	for _, name := range fullNamesIn(out) {
		name, _, _ = strings.Cut(name, "@")
		names = lists.AppendNew(names, name)
	}
	return names
}

func fullNamesIn(out string) (names []string) {
	for _, line := range namesLine.FindAllStringSubmatch(out, -1) {
		for name := range strings.FieldsSeq(line[1]) {
			names = lists.AppendNew(names, strings.TrimSuffix(name, ","))
		}
	}
	return names
}

func numbered(text, number string) string { return strings.ReplaceAll(text, "#", number) }
