package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed line.md
var lineDoc string

type lineArgs struct {
	Path      string      `hcl:"path" doc:"Absolute path. Links are followed."`
	Line      secret.Text `hcl:"line,optional" doc:"The exact line, which may be secret."`
	Match     string      `hcl:"match,optional" doc:"Regular expression for what to replace or remove."`
	Replace   secret.Text `hcl:"replace,optional" json:",omitzero" doc:"Replacement for every match."`
	Block     secret.Text `hcl:"block,optional" doc:"Lines to write between the markers."`
	Marker    string      `hcl:"marker,optional" doc:"The block's unique name."`
	Before    string      `hcl:"insert_before,optional" doc:"Insert before the first line that matches this regular expression."`
	After     string      `hcl:"insert_after,optional" json:",omitzero" doc:"Insert after the last line that matches this regular expression."`
	Ensure    string      `hcl:"ensure,optional" doc:"Whether the text should exist." default:"present" oneof:"present absent"`
	Create    bool        `hcl:"create,optional" doc:"Create the file if it is missing." default:"false"`
	Mode      fileMode    `hcl:"mode,optional" json:",omitzero" doc:"Octal or symbolic permissions (default: unchanged; 0600 for new secrets)." example:"0644"`
	Validator string      `hcl:"validate,optional" doc:"A shell command that must accept the new content before it is written; %s is a temporary copy." example:"sshd -t -f %s"`

	AllowLost  []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes migration unproved" doc:"SSH logins that may break: pxrun's, the nodes', only live migration's, or any under nftables."`
	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Storages or devices whose key may be edited." example:"[\"key tank/safe\"]"`
}

// Traits implements traits.Declarer.
func (lineArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Files, Rank: 3, Effects: forecast.Devices}
}

// Validate checks what the tags can't say.
func (a lineArgs) Validate() error {
	var errs problems
	errs.add(!plainPath(a.Path), "path", "must be an absolute path below /, without extra slashes and without \".\" or \"..\" components")
	for _, re := range [][2]string{{"match", a.Match}, {"insert_before", a.Before}, {"insert_after", a.After}} {
		if _, err := regexp.Compile(re[1]); err != nil {
			errs.add(true, re[0], err.Error())
		}
	}
	errs.add(a.Validator != "" && !strings.Contains(a.Validator, "%s"), "validate", "must contain %s as a placeholder for the file to check")
	errs.add(a.Mode != "" && onPmxcfs(a.Path), "mode", "/etc/pve sets modes itself: omit this argument")
	if a.Replace.Given() {
		a.validateReplace(&errs)
		return errors.Join(errs...)
	}
	errs.add(a.Before != "" && a.After != "", "insert_after", "set either insert_before or insert_after")
	present, block := a.Ensure != "absent", a.Marker != "" || a.Block.Given()
	errs.add(block && (a.Line.Given() || a.Match != ""), "block", "set either the arguments \"line\" and \"match\", or the arguments \"block\" and \"marker\"")
	errs.add(block && (a.Marker == "" || strings.TrimSpace(a.Marker) != a.Marker || strings.ContainsAny(a.Marker, "\r\n")),
		"marker", "a block needs a one-line name without leading or trailing spaces")
	errs.add(block && present && a.Block.Empty(), "block", "is required, and must not be empty")
	errs.add(!block && a.Line.Empty() && (present || a.Match == ""), "line", "set either the argument \"line\", or the arguments \"block\" and \"marker\"")
	errs.add(strings.ContainsAny(a.Line.Reveal(), "\r\n"), "line", "must be one line, without a newline; use the argument \"block\" for several lines")
	errs.add(block && guestConfig.MatchString(a.Path), "block", "Proxmox VE would move the markers into the guest's notes: use the argument \"line\" instead")
	return errors.Join(errs...)
}

func newLine() module.Module {
	return module.Define(module.Spec{
		Name: "line", Summary: "Add or remove a line or a marked block in a text file", Doc: lineDoc,
	}, module.Funcs[lineArgs, struct{}]{
		Probes: func(t module.Target, a lineArgs) []module.Probe { return probesOf(t, login.Probe(), textProbe(a.Path)) },
		Plan:   planLine,
	})
}

func planLine(ctx context.Context, t module.Target, a lineArgs) ([]module.Change, error) {
	host := t.Host().Name
	logins, err := login.New(ctx, t, a.AllowLost)
	if err != nil {
		return nil, err
	}
	have, err := readText(ctx, t, a.Path, textProbe(a.Path))
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(refuseFile(host, fileArgs{Path: a.Path}), refuseFile(host, fileArgs{Path: have.path})); err != nil {
		return nil, err
	}
	a.claim(t, have.path)
	e := a.edit(host, t.Tasks().HasCondition())
	have, coming := have.behind(t, a.Path)
	if then, _ := have.afterPlanned(t); !then.exists {
		coming = cmp.Or(coming, mayBring(t, a.Path), mayBring(t, have.path))
		if coming == "" && have.unmounted == "" && !a.Create && a.Ensure != "absent" {
			r := &module.Refusal{
				Host: host, Gate: e.summary, Saw: "the file does not exist", Want: "an existing file",
				Fix: "correct the path",
			}
			if !a.Replace.Given() {
				module.Offer(r, permit.Set("create", true))
			}
			return nil, r
		}
	}
	warnings, err := a.awaitStart(ctx, t, &e, have.path)
	if err != nil {
		return nil, err
	}
	if err := a.addPermissions(ctx, t, &e, have); err != nil {
		return nil, err
	}
	changes, err := e.plan(t, have)
	if len(changes) > 0 && a.mayExpose(e) {
		doubt, err := refuseExposure(ctx, t, have.path, have.shared)
		if err != nil {
			return nil, err
		}
		coming = cmp.Or(coming, doubt)
	}
	if errors.As(err, new(textRefusal)) {
		if doubt := mayAlter(t, have.path, have.shared); doubt != "" {
			coming, err = doubt, nil
		}
	}
	if len(changes) > 0 && have.mayBeKey {
		var cleared clearance
		cleared, err = rewriting(have.path, a.AllowInUse).check(ctx, t)
		coming = cmp.Or(coming, cleared.coming)
		changes = cleared.keepKeys(t, changes)
	}
	if err == nil && len(changes) > 0 {
		changes[0].Impact.Warnings = warnings
		err = a.withhold(ctx, t, &changes[0], have.path)
	}
	if err == nil && len(changes) == 0 && coming != "" {
		changes = []module.Change{{ID: host + "/" + a.Path, Host: host, Summary: e.summary, Action: module.Update, Apply: e.apply}}
		forecast.Add(&changes[0], forecast.Path{File: a.Path, Real: have.path})
	}
	if err != nil {
		return nil, err
	}
	if len(changes) == 0 && a.Mode != "" {
		return a.planMode(ctx, t, logins, have.path)
	}
	if len(changes) > 0 {
		old := textContent([]byte(have.text), false)
		overwrittenFile{path: a.Path, sum: old.sum, size: old.size, shared: have.shared}.addResumeCopy(t, &changes[0])
	}
	return guardPath(ctx, logins, predict(changes, coming), login.File{Edit: login.Edit{Names: []string{a.Path, have.path}}})
}

var placeholder = strings.NewReplacer(`'%s'`, `"$1"`, `"%s"`, `"$1"`, `%s`, `"$1"`)

func (a lineArgs) edit(host string, conditional bool) edit {
	if a.Replace.Given() {
		return a.replacement(host, conditional)
	}
	what, change := "a line", a.editLine
	if a.Marker != "" {
		what, change = "a block", a.editBlock
	}
	if guestConfig.MatchString(a.Path) {
		change = beforeSections(change)
	}
	summary := "set " + what + " in " + a.Path
	if a.Ensure == "absent" {
		summary = "remove " + what + " from " + a.Path
	}
	return edit{
		path: a.Path, summary: summary, secret: a.Line.Sensitive() || a.Block.Sensitive(), validate: placeholder.Replace(a.Validator),
		change: byLines(func(lines []string) ([]string, error) {
			lines, r := change(lines)
			if r != nil {
				r.Host, r.Gate = host, summary
				return nil, textRefusal{r}
			}
			return lines, nil
		}),
	}
}

// textRefusal is a refusal for what a file holds.
type textRefusal struct{ error }

func (r textRefusal) Unwrap() error { return r.error }

type lineChange func(lines []string) ([]string, *module.Refusal)

// beforeSections keeps a change to a guest's current configuration. Snapshots and pending changes follow it in sections.
func beforeSections(change lineChange) lineChange {
	return func(lines []string) ([]string, *module.Refusal) {
		end := append(find(lines, "", `^\[`), len(lines))[0]
		for end > 0 && lines[end-1] == "" {
			end--
		}
		current, r := change(slices.Clone(lines[:end]))
		return append(current, lines[end:]...), r
	}
}

// find gives the indexes of the lines that equal a text or match an expression. Either may be "".
func find(lines []string, text, expression string) (at []int) {
	re := regexp.MustCompile(expression)
	for i, line := range lines {
		if line = strings.TrimSuffix(line, "\r"); text != "" && line == text || expression != "" && re.MatchString(line) {
			at = append(at, i)
		}
	}
	return at
}

func (a lineArgs) editLine(lines []string) ([]string, *module.Refusal) {
	line := a.Line.Reveal()
	found := find(lines, line, a.Match)
	switch {
	case a.Ensure == "absent":
		var kept []string
		from := 0
		for _, i := range found {
			kept, from = append(kept, lines[from:i]...), i+1
		}
		lines = append(kept, lines[from:]...)
	case len(found) == 0:
		lines = a.insert(lines, line)
	case len(found) == len(find(lines, line, "")):
	case len(found) == 1:
		if strings.HasSuffix(lines[found[0]], "\r") {
			line += "\r"
		}
		lines[found[0]] = line
	default:
		return nil, &module.Refusal{
			Saw: fmt.Sprintf("%d lines match, among them lines %d and %d", len(found), found[0]+1, found[1]+1), Want: "at most one matching line",
			Fix: "narrow the regular expression, or remove the other lines with an earlier task",
		}
	}
	return lines, nil
}

func (a lineArgs) editBlock(lines []string) ([]string, *module.Refusal) {
	begin, end := "# BEGIN pxrun "+a.Marker, "# END pxrun "+a.Marker
	var block []string
	if a.Ensure != "absent" {
		body := strings.TrimSuffix(strings.ReplaceAll(a.Block.Reveal(), "\r\n", "\n"), "\n")
		block = strings.Split(begin+"\n"+body+"\n"+end, "\n")
	}
	from, to := find(lines, begin, ""), find(lines, end, "")
	switch {
	case len(from)+len(to) == 0:
		return a.insert(lines, block...), nil
	case len(from) == 1 && len(to) == 1 && from[0] < to[0]:
		return slices.Replace(lines, from[0], to[0]+1, block...), nil
	}
	return nil, &module.Refusal{
		Saw: "the block's markers are incomplete, duplicated or in the wrong order", Want: fmt.Sprintf("%q, and later %q", begin, end),
		Fix: "correct the markers in the file",
	}
}

func (a lineArgs) insert(lines []string, added ...string) []string {
	if found := find(lines, "", a.After); len(found) > 0 {
		return slices.Insert(lines, found[len(found)-1]+1, added...)
	}
	return slices.Insert(lines, append(find(lines, "", a.Before), len(lines))[0], added...)
}
