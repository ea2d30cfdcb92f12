package kinds_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hcldec"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/modules"
	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// hints are the lines of testdata/draws/hints.txtar for one module, by what stands before their ":" or "=".
type hints map[string][]string

var hintLine = regexp.MustCompile(`(?m)^([a-z0-9_.]+(?::| =)) (.*)$`)

func readHints(t *testing.T) map[string]hints {
	archive, err := txtar.ParseFile("testdata/draws/hints.txtar")
	require.NoError(t, err)
	all := map[string]hints{}
	for _, section := range archive.Files {
		for name := range strings.FieldsSeq(section.Name) {
			if all[name] == nil {
				all[name] = hints{}
			}
			for _, m := range hintLine.FindAllStringSubmatch(string(section.Data), -1) {
				all[name][m[1]] = append(all[name][m[1]], m[2])
			}
		}
	}
	return all
}

// lists reports whether the lines of a word name an argument.
func (h hints) lists(word, argument string) bool {
	return slices.ContainsFunc(strings.Fields(strings.Join(h[word], " ")), func(pattern string) bool {
		matches, err := path.Match(pattern, argument)
		return err == nil && matches
	})
}

// argument is an attribute, or with an empty value a block.
type argument struct {
	name, label, value string
	inner              arguments
}

type arguments []argument

func (all arguments) String() (text string) {
	for _, a := range all {
		if a.value != "" {
			text += fmt.Sprintf("%s = %s\n", a.name, a.value)
		} else {
			text += fmt.Sprintf("%s %s {\n%s}\n", a.name, a.label, a.inner)
		}
	}
	return text
}

// split separates the arguments of a name from the others.
func (all arguments) split(name string) (named, others arguments) {
	for _, a := range all {
		if a.name == name {
			named = append(named, a)
		} else {
			others = append(others, a)
		}
	}
	return named, others
}

// drawnTask is a task with the placeholders of the hints still in it.
type drawnTask struct {
	module, formHint       string
	number                 int
	form, rest             arguments
	each, onOne, following bool
	gone                   bool
}

func (t drawnTask) name() string { return fmt.Sprint(t.module, t.number) }

// filled puts in the numbers of an item.
func (t drawnTask) filled(text, item string) string {
	return strings.NewReplacer("NN", strconv.Itoa(20+t.number)+item, "MM", strconv.Itoa(t.number), "II", item).Replace(text)
}

// followUp counts its runs. A second task shows that the run has gone on after it.
const followUp = `task "command" "after_%[1]s" {
when = task.%[1]s.changed
run = "echo >>/run/followed/%[1]s"
}
task "command" "beyond_%[1]s" {
when = task.after_%[1]s.changed
run = "echo >>/run/followed/%[1]s.beyond"
}
`

func (t drawnTask) String() string {
	text, item := fmt.Sprintf("task %q %q {\n", t.module, t.name()), "1"
	if t.each {
		text, item = text+"for_each = toset([\"1\", \"2\"])\n", "${each.key}"
	}
	if t.onOne {
		text += "hosts = [\"pve1\"]\n"
	}
	text += t.filled(slices.Concat(t.form, t.rest).String(), item) + "}\n"
	if t.following {
		text += fmt.Sprintf(followUp, t.name())
	}
	return text
}

var drawContext = &hcl.EvalContext{
	Functions: map[string]function.Function{"tonumber": stdlib.MakeToFunc(cty.Number)},
	Variables: map[string]cty.Value{"secret": cty.ObjectVal(map[string]cty.Value{
		"one": cty.StringVal("first-s3cret").Mark(secret.Mark), "two": cty.StringVal("second-s3cret").Mark(secret.Mark),
	})},
}

func (t drawnTask) schema() *schema.Body {
	m, _ := builtIn.Get(t.module)
	return m.Args()
}

// valid asks the module's schema, which knows which arguments go together.
func (t drawnTask) valid() bool {
	file, diags := hclsyntax.ParseConfig([]byte(t.filled(slices.Concat(t.form, t.rest).String(), "1")), "", hcl.InitialPos)
	if diags.HasErrors() {
		return false
	}
	value, diags := hcldec.Decode(file.Body, t.schema().Spec(), drawContext)
	return !diags.HasErrors() && len(t.schema().DecodeIn("/", value, t.schema().New())) == 0
}

// texts are what people write into a comment or a file.
var texts = []string{
	`"plain"`, `"two words"`, `"Zoë's \"café\""`, `"a: b, c=d; 50% #1"`, `"$HOME \\ %41 <&>"`, `"007"`, `""`, `"first\nsecond\n"`,
}

// valuesOf are the values that an argument's schema allows.
func valuesOf(f *schema.Field) (values []string) {
	list := strings.HasPrefix(f.Type, "list of ")
	for _, word := range f.OneOf {
		if word = strconv.Quote(word); list {
			word = "[" + word + "]"
		}
		values = append(values, word)
	}
	switch {
	case len(values) > 0:
	case f.Type == "bool":
		values = []string{"true", "false"}
	case f.Type == "secret":
		values = []string{"secret.one", "secret.two"}
	case f.Type == "whole number", f.Type == "number":
		values = []string{cmp.Or(f.Min, "0"), f.Max, f.Default, f.Example, "3"}
	case f.Type == "duration":
		values = []string{strconv.Quote(cmp.Or(f.Default, f.Min, "1m")), f.Example}
	case f.Example != "" && strings.ContainsAny(f.Example[:1], `"[{`):
		values = []string{f.Example}
	case f.Example != "":
		values = []string{strconv.Quote(f.Example)}
	case strings.HasPrefix(f.Type, "string"):
		values = texts
	}
	return slices.DeleteFunc(slices.Clone(values), func(v string) bool { return v == "" })
}

// drawer draws sites, and edits of them.
type drawer struct {
	*rand.Rand
	hints   map[string]hints
	modules []string
	own     []string // the modules that need the site's backend
	tasks   int
	earlier []drawnTask // than the task that is being drawn
}

// backend is a storage system that only some sites use.
type backend struct {
	need    string // see needs
	storage string // for the disks of guests
	setup   string
	// state prints what its modules change, and no file shows.
	state string
}

var backends = []backend{
	{
		need: "ZFS", storage: "local-zfs",
		state: `for d in $(zfs list -H -o name | grep ^tank/d | sort); do
			zfs get -Hp quota,compression,atime,recordsize,mounted,com.example:note $d; done`,
	},
	{
		need: "Ceph", storage: "disks", setup: "pveceph pool create disks --pg_num 8 --add_storages 1",
		state: `ceph config dump; ceph osd dump | grep ^flags
			ceph mgr module ls -f json | grep -o '"enabled_modules":[^]]*'
			ceph osd pool ls detail -f json | grep -oE '"(pool_name|\w*size\w*|pg_autoscale_mode|pg_num_min)":[^,]*'`,
	},
}

// backendOf gives, of five seeds in a row, one ZFS and one Ceph.
func backendOf(seed uint64) backend {
	return []backend{backends[1], {}, {}, {}, backends[0]}[seed%5]
}

func newDrawer(all map[string]hints, seed uint64, with ...backend) *drawer {
	d := &drawer{Rand: rand.New(rand.NewPCG(seed, 0)), hints: maps.Clone(all)}
	d.hints["*"] = maps.Clone(all["*"])
	for _, b := range with {
		if b.storage != "" {
			d.hints["*"]["storage ="] = []string{d.hints["*"]["storage ="][0] + " | " + strconv.Quote(b.storage)}
		}
	}
	for _, m := range modules.All() {
		name := m.Spec().Name
		switch h := all[name]; {
		case m.Spec().Purpose != module.State, h["skip:"] != nil:
		case h["needs:"] == nil:
			d.modules = append(d.modules, name)
		case slices.ContainsFunc(with, func(b backend) bool { return h.lists("needs:", b.need) }):
			d.modules, d.own = append(d.modules, name), append(d.own, name)
		}
	}
	// Guests have the most arguments, and others refer to them.
	d.modules = append(d.modules, "vm", "vm", "vm", "container", "user", "firewall")
	return d
}

func (d *drawer) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d *drawer) pick(from []string) string {
	if len(from) == 0 {
		return ""
	}
	return from[d.IntN(len(from))]
}

// nameOf is what other tasks call the object of a task.
func (d *drawer) nameOf(t drawnTask) string {
	name, _, _ := strings.Cut(strings.Join(d.hints[t.module]["name:"], ""), " | ")
	if name == "ID" {
		name = strings.Trim(t.form[0].value, `["]`)
	}
	return t.filled(name, "1")
}

var reference = regexp.MustCompile(`@[a-z_]+`)

// choose draws one of some values, and the objects that it refers to. It is "" if there is no such object.
func (d *drawer) choose(values []string) string {
	missing := false
	value := reference.ReplaceAllStringFunc(d.pick(values), func(word string) string {
		h, isModule := d.hints[word[1:]]
		if !isModule {
			return word
		}
		var names []string
		for _, t := range d.earlier {
			if t.module == word[1:] && !t.gone && !t.onOne {
				names = append(names, d.nameOf(t))
			}
		}
		_, otherwise, _ := strings.Cut(h["name:"][0], " | ")
		name := cmp.Or(d.pick(names), otherwise)
		missing = missing || name == ""
		return name
	})
	if missing {
		return ""
	}
	return value
}

// given draws the arguments of a hint such as "a = 1; b = 2 | 3".
func (d *drawer) given(hint string) (all arguments, complete bool) {
	for part := range strings.SplitSeq(hint, "; ") {
		if name, values, ok := strings.Cut(part, " = "); ok {
			all = append(all, argument{name: name, value: d.choose(strings.Split(values, " | "))})
		}
	}
	return all, !slices.ContainsFunc(all, func(a argument) bool { return a.value == "" })
}

// drawable reports whether an argument is left to chance in a task of this form.
func (d *drawer) drawable(t drawnTask, at string) bool {
	h := d.hints[t.module]
	named := regexp.MustCompile(`(^|; )` + at + ` = |\+(\w+ )*` + at + `( |$)`)
	inForm, _ := t.form.split(at)
	switch {
	case at == "ensure", inForm != nil, h.lists("never:", at), d.hints["*"].lists("never:", at):
		return false
	case named.MatchString(t.formHint):
		return true
	}
	return h[at+" ="] != nil && !slices.ContainsFunc(h["form:"], regexp.MustCompile(`\+(\w+ )*`+at+`( |$)`).MatchString) ||
		!slices.ContainsFunc(h["form:"], named.MatchString)
}

func (d *drawer) value(t drawnTask, f *schema.Field, at string) string {
	for _, lines := range [][]string{d.hints[t.module][at+" ="], d.hints["*"][f.Name+" ="]} {
		if lines != nil {
			return d.choose(strings.Split(lines[0], " | "))
		}
	}
	return d.pick(valuesOf(f))
}

// body draws the arguments of a task or block, or with old ones edits them. It keeps what accept accepts.
func (d *drawer) body(t drawnTask, b *schema.Body, within string, old arguments, edit bool, accept func(arguments) bool) arguments {
	h, all := d.hints[t.module], old
	for _, needed := range []bool{true, false} {
		for _, f := range slices.Concat(b.Fields(), b.Blocks()) {
			at := strings.TrimPrefix(within+f.Name, "group.") // the rules of a group are like any others
			had, others := all.split(f.Name)
			switch {
			case f.Label, needed != (f.Required || h.lists("always:", at)), !d.drawable(t, at), edit && h.lists("once:", at):
			case (had != nil || !needed) && !d.oneIn(3):
			case had != nil && !needed && d.oneIn(4):
				if accept(others) {
					all = others
				}
			default:
				for range 4 {
					if next := slices.Concat(others, d.field(t, f, within+f.Name, had)); needed || accept(next) {
						all = next
						break
					}
				}
			}
		}
	}
	return all
}

// field draws an attribute, or the blocks of a name.
func (d *drawer) field(t drawnTask, f *schema.Field, at string, had arguments) (all arguments) {
	if !f.Block {
		if value := d.value(t, f, strings.Replace(at, "group.rule", "rule", 1)); value != "" {
			return arguments{{name: f.Name, value: value}}
		}
		return had
	}
	anything := func(arguments) bool { return true }
	for _, a := range had {
		a.inner = d.body(t, f.Body, at+".", a.inner, true, anything)
		all = append(all, a)
	}
	for all == nil || f.Repeated && d.oneIn(3) {
		a := argument{name: f.Name, inner: d.body(t, f.Body, at+".", nil, false, anything)}
		if i := slices.IndexFunc(f.Body.Fields(), func(f *schema.Field) bool { return f.Label }); i >= 0 {
			a.label = d.value(t, f.Body.Fields()[i], at+"."+f.Body.Fields()[i].Name)
		}
		all = append(all, a)
	}
	return all
}

// redrawn is a task with other arguments. It is false if no valid ones were found.
func (d *drawer) redrawn(t drawnTask, edit bool) (drawnTask, bool) {
	old := t.rest
	for range 20 {
		t.rest = d.body(t, t.schema(), "", old, edit, func(rest arguments) bool { t.rest = rest; return t.valid() })
		if t.valid() {
			return t, true
		}
	}
	return t, false
}

// task draws a new task. It is false if the site lacks what it refers to, or has its object already.
func (d *drawer) task(name string) (drawnTask, bool) {
	m, _ := builtIn.Get(name)
	t := drawnTask{module: name, number: d.tasks + 1, formHint: d.pick(d.hints[name]["form:"]), following: d.oneIn(3)}
	form, complete := d.given(t.formHint)
	numbered := strings.Contains(t.formHint, "NN")
	if !complete || !numbered && slices.ContainsFunc(d.earlier, func(e drawnTask) bool {
		return e.module == name && (e.form.String() == form.String() || m.Spec().Scope == module.PerHost)
	}) {
		return t, false
	}
	t.form, t.each = form, numbered && name != "ha_rule" && d.oneIn(4)
	t.onOne = m.Spec().Scope == module.PerHost && d.oneIn(4)
	return d.redrawn(t, false)
}

// removed is a task that removes its object, with as many of its arguments as the module takes then.
func (d *drawer) removed(t drawnTask) (drawnTask, bool) {
	gone, _ := d.given(cmp.Or(d.pick(d.hints[t.module]["gone:"]), `ensure = "absent"`))
	all := slices.Concat(t.form, t.rest)
	for _, a := range gone {
		_, all = all.split(a.name)
	}
	for t.gone, t.rest = true, gone; ; all = all[:len(all)-1] {
		if t.form = all; t.valid() || len(all) == 0 {
			return t, t.valid()
		}
	}
}

// edited is a site after a sitting: some tasks are changed, removed or dropped, and some are new.
func (d *drawer) edited(old []drawnTask, more int) []drawnTask {
	d.earlier = nil
	for i, t := range old {
		next, ok := t, false
		switch name := d.nameOf(t); {
		case t.gone:
		case d.oneIn(2):
			next, ok = d.redrawn(t, true)
		case d.oneIn(3) && (name == "" || !strings.Contains(fmt.Sprint(old[i+1:]), name)):
			next, ok = d.removed(t)
		}
		if !ok {
			next = t
		}
		d.earlier = append(d.earlier, next)
	}
	for more > 0 {
		from := d.modules
		if d.own != nil && len(d.earlier) < 2 { // among all modules, most sites would get none of them
			from = d.own
		}
		if t, ok := d.task(d.pick(from)); ok {
			d.earlier, d.tasks, more = append(d.earlier, t), d.tasks+1, more-1
		}
	}
	return d.earlier
}

// A new module needs no hints to be drawn, unless its schema does not suffice.
func TestEveryStateModuleIsDrawnOrHasAReason(t *testing.T) {
	t.Parallel()
	all := readHints(t)
	for name, h := range all {
		m, exists := builtIn.Get(name)
		require.True(t, exists || name == "*", "there is no module %s", name)
		for key := range h {
			if at, isValue := strings.CutSuffix(key, " ="); isValue && exists {
				first, _, _ := strings.Cut(at, ".")
				_, known := m.Args().Field(first)
				require.True(t, known, "%s has no argument %s", name, first)
			}
		}
	}
	d := newDrawer(all, 1, backends...)
	for _, name := range d.modules { // a kind follows those that it refers to
		found := slices.ContainsFunc(d.earlier, func(t drawnTask) bool { return t.module == name })
		for try := 0; try < 20 && !found; try++ {
			var task drawnTask
			if task, found = d.task(name); found {
				d.earlier, d.tasks = append(d.earlier, task), d.tasks+1
			}
		}
		if !found && name != "ha_rule" {
			t.Errorf("no valid %s can be drawn: give it hints, or a reason to skip it", name)
		}
	}
}
