package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/testkit/advicekit"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"mvdan.cc/sh/v3/shell"
)

var (
	adviceNames = regexp.MustCompile(`^(?i:fix|\w*override|remedy|remedies|advice|cure)$`)
	hintNames   = regexp.MustCompile(adviceNames.String() + `|^(?i:look|hint)$`)

	// attributeMention matches name = value, "a longer name" and snake_case; and strings, to skip them.
	attributeMention = regexp.MustCompile(
		`"[^"]*"|(?:^|[ (])(?:([a-z_]+) = ("[^"]*")?|a (?:longer|lower|higher) ([a-z_]+)(?:$|[,;]| or )|([a-z]+(?:_[a-z]+)+)\b)`)
	quotedArgument = regexp.MustCompile(`"([a-z]+_[a-z_]+)" argument\b`)
	commandMention = regexp.MustCompile(`\bpxrun((?: [\w<>…=-]+)+)`)
	flagMention    = regexp.MustCompile(`(?:^|\b(?:with|without|in|to|or|add|use|pass|give) )--([a-z-]+)`)
	argMention     = regexp.MustCompile(`(?:pxrun \w+ (\w+) )?(--arg \w+=(?:'[^']*'|[\w.-]+))`)
)

// afterPxrun are the words that follow "pxrun" where it is no command.
var afterPxrun = strings.Fields("never does cannot elsewhere on refuses starts itself will logs reaches passes was then would choose shut")

// ofMigrations is advice that is replaced where the HA manager would make the move.
const ofMigrations = "ignore_options target_storage with_local_disks"

// ofWithheld is advice about a guest that a recovery does not start.
const ofWithheld = "start guest_tags pools forget backups restore_before unasked_clusters stay_stopped"

// neverShown are attributes that a module, or its task in a built-in runbook, lacks although shared code advises them.
// The test knows which functions a module calls, not which of their branches it takes.
var neverShown = map[string]string{
	"vm":          "unprivileged allow_in_use " + ofMigrations,
	"container":   "cloud_init boot_order allow_in_use " + ofMigrations,
	"api_object":  "restart overcommit " + ofMigrations,
	"ha_resource": "restart overcommit " + ofMigrations,
	"ha_rule":     "restart overcommit force shutdown_timeout " + ofMigrations,
	// Like vm and container, they use storage.CheckChange only for changes of backups.
	"pool":       "allow_in_use",
	"backup_job": "allow_in_use",
	// policyAdvice and Move.Run replace the advice for a single migration; the closing step shows only what was seen.
	"drain":          "restart target_storage with_local_disks allow", // allow as for power_off
	"release":        "restart overcommit allow " + ofMigrations,
	"guests_running": "restart overcommit allow " + ofMigrations,
	// It uses the release's plan only to start guests, and drops its errors.
	"reboot": "restart overcommit allow " + ofMigrations,
	// It migrates only stopped guests, replaces the advice on storages, and shows no override of a migration.
	"replacement": "restart target_storage ignore_options overcommit ensure",
	// Each of its steps is given the arguments that it uses.
	"replace_node/replacement": `with_local_disks policy=true abandon again fingerprint reused_addresses allow_older`,
	// permanent replaces the advice on guests. Its first step refuses a loss of quorum.
	"replace_node/drain": "guests on_stall allow_quorum_loss",
	"retire_node/drain":  "guests on_stall allow_quorum_loss",
	// As in replace_node.
	"retire_node/replacement": `with_local_disks policy=true abandon again fingerprint allow_older`,
	// These keep only some objections and gates, and ask for no space in /boot.
	"packages_download":     "allow_removals min_free_boot",
	"ceph_upgrade_packages": "hold min_free_boot min_free_root",
	"major_download":        "hold",
	"major_install":         "hold",
	"upgrade_check":         "allow_other_versions",
	// Only for a configured QDevice, and for migrations that pxrun makes itself.
	"node_remove": "ensure", "ha_group": "restart overcommit force shutdown_timeout " + ofMigrations,
	"node_join": "ensure allow_older", // an argument of replace_node, as the advice says
	// It replaces the override of a guest that cannot start.
	"power_off": "allow overcommit", // only a restore judges the full size of disks
	"move_disk": "overcommit", "guest_upgrade": "allow overcommit",
	// Its rows quote only the cause of a refusal, and its hosts have no guests.
	"host_upgrade": "allow allow_other_versions fallback_kernel guests hold overcommit restart " + ofMigrations,
	// The refusal names the guest whose own task has these.
	"recovery": "allow boot_order cloud_init ensure full mac protection rename_from size storage unprivileged force shutdown_timeout",
	// Only the steps restore and start give this advice, and IDs are numbers.
	"recover/recovery": `overcommit except guests guest_tags pools except=["X"] guests=["X"] ` +
		`unasked_clusters stay_stopped stay_stopped=["X"] forget old_is_off start`, // the table takes the arguments of restore
	"recover_complete/recovery": "old_is_off overcommit reused_addresses except guests " + ofWithheld,
	"recover_drill/recovery":    `old_is_off overcommit reused_addresses except guests except=["X"] guests=["X"] ` + ofWithheld,
	// They only revoke. revoked_keys is for the account task of root, as the advice says.
	"access_complete":   "allow_missing expires ensure secret_file replace_file rotate id",
	"accounts_complete": "create_groups revoked_keys allow_in_use gid system",
	// It plans a mode only for a file that exists.
	"line": "parents",
	// It is an attribute of the node, as the advice says.
	"network": "previous_address",
	// Their objects are never removed, and have no fixed field.
	"node_options": "ensure", "ceph_config": "ensure",
	// Not in a rolling block, or not in this mode.
	"handover":               "guests",
	"maintenance/handover":   `guests=["X"]`,
	"rolling_upgrade/reboot": "guests",
	"rolling_reboot/reboot":  "guests",
	"rollback/reboot":        "guests fallback_kernel",
	"major_upgrade/reboot":   "guests mode",
	// Its containers never move, and it sets allow_quorum_loss itself.
	"rolling_restart/drain": "containers allow_quorum_loss",
}

// adviceForOtherTasks lists the files whose advice is plain text although it names an attribute. That attribute belongs to
// another task or command, so a built-in runbook must not replace it with its own argument.
var adviceForOtherTasks = []string{
	"internal/pve/boot/survey.go", "internal/pve/guestconf/drive.go",
	"internal/pve/packages/rejected.go", "modules/provision/guest_restore_passed.go", "modules/upgrade/drain_rollback.go",
}

func TestAdviceCanBeFollowed(t *testing.T) {
	source := readGoSource(t)
	t.Run("commands", func(t *testing.T) {
		streams, _, _ := quietStreams(t)
		root := newRootCommand(&app{Streams: streams})
		flags := map[string]bool{"clear-needs-check-flag": true, "state": true} // flags of thin_check and ha-manager
		all := source.advice(hintNames)
		require.Greater(t, len(all), 500)
		for _, a := range all {
			for _, m := range commandMention.FindAllStringSubmatch(a.text, -1) {
				assert.NoError(t, checkCommand(root, strings.Fields(m[1])), "%s: %s", a.place, a.text)
			}
			for _, m := range flagMention.FindAllStringSubmatch(a.text, -1) {
				if !flags[m[1]] {
					everyCommand(t, func(cmd *cobra.Command) { flags[m[1]] = flags[m[1]] || cmd.Flag(m[1]) != nil })
				}
				assert.True(t, flags[m[1]], "%s: no command has --%s: %s", a.place, m[1], a.text)
			}
		}
	})

	c := adviceCheck{t: t, site: filepath.Join(t.TempDir(), "site.hcl"), excused: map[string]bool{}, loaded: map[string]bool{}}
	require.NoError(t, os.WriteFile(c.site, []byte(`
cluster "c" {
  node "X" { address = "127.0.0.1" }
}
host "other" { address = "127.0.0.2" }
runbook "site" {
  task "command" "nothing" { run = "true" }
}`), 0o600))
	c.fields = map[string][]*schema.Field{}
	for _, m := range modules.All() {
		c.fields[m.Spec().Name] = fieldsOf(m.Args())
	}
	all, byModule := source.advice(adviceNames), map[string][]adviceText{}
	for _, m := range modules.All() {
		name := m.Spec().Name
		reach := source.reach(name)
		assert.NotEmpty(t, reach, "the declaration of %s was not found", name)
		for _, a := range all {
			if reach[a.owner] && !strings.HasPrefix(a.place, "runbooks/") {
				byModule[name] = append(byModule[name], a)
				c.attributes(m, a)
			}
		}
	}
	for _, name := range stock.Names() {
		doc, problems := c.load(name)
		require.Empty(t, problems)
		book, problems := doc.Runbook(name)
		require.Empty(t, problems)
		for _, task := range tasksOf(book.Steps) {
			for _, a := range byModule[task.Module.Spec().Name] {
				c.arguments(name, task, a)
			}
		}
	}
	require.Greater(t, len(c.loaded), 50, "advice was found, and tried")
	for who, names := range neverShown {
		for name := range strings.FieldsSeq(names) {
			assert.True(t, c.excused[who+" "+name], "%s needs no exception for %s", who, name)
		}
	}
}

func checkCommand(root *cobra.Command, words []string) error {
	cmd, rest, _ := root.Find(words)
	if cmd == root {
		if words[0] == unknownPart || slices.Contains(afterPxrun, words[0]) {
			return nil
		}
		return fmt.Errorf("there is no command %q", words[0])
	}
	names := stock.Names()
	if cmd.CommandPath() == "pxrun modules show" {
		names = nil
		for _, m := range modules.All() {
			names = append(names, m.Spec().Name)
		}
	}
	if len(rest) > 0 && regexp.MustCompile(`^[a-z]+_[a-z_]+$`).MatchString(rest[0]) && !slices.Contains(names, rest[0]) {
		return fmt.Errorf("there is no built-in runbook or module %q", rest[0])
	}
	for _, word := range rest {
		word, _, _ = strings.Cut(word, "=")
		name, long := strings.CutPrefix(word, "--")
		if long && cmd.Flag(name) == nil && name != "help" {
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), word)
		}
	}
	return nil
}

type adviceCheck struct {
	t               *testing.T
	site            string
	excused, loaded map[string]bool
	fields          map[string][]*schema.Field // by module
}

func (c adviceCheck) lacks(who, attribute string, a adviceText) {
	c.excused[who+" "+attribute] = true
	if !slices.Contains(strings.Fields(neverShown[who]), attribute) {
		c.t.Errorf("%s lacks %s, which %s advises: %s", who, attribute, a.place, a.text)
	}
}

// attributes checks advice against the module that gives it. Advice that names another module may name its attributes too.
func (c adviceCheck) attributes(m module.Module, a adviceText) {
	own := slices.Clip(c.fields[m.Spec().Name])
	for name, fields := range c.fields {
		forms := []string{name + " task", name + " with ", "module " + name, `task "` + name + `"`, `"` + name + `" task`}
		if slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(a.text, form) }) {
			own = append(own, fields...)
		}
	}
	text := quotedArgument.ReplaceAllString(a.text, "$1 = "+unknownPart) // attributeMention would skip the name as a string
	for _, found := range attributeMention.FindAllStringSubmatch(text, -1) {
		name, value := found[1]+found[3]+found[4], strings.Trim(found[2], `"`)
		i := slices.IndexFunc(own, func(f *schema.Field) bool { return f.Name == name })
		switch {
		case name == "" || slices.Contains(commonAttributes, name):
		case strings.Contains(a.text, "the argument "+name+" = "): // of a runbook; arguments checks it
		case strings.Contains(a.text, "pxrun apply rolling_upgrade --arg "+name+"="): // as above
		case name == "plain_names" && strings.Contains(a.text, "the runbook that uses"):
		case i < 0 && !slices.Contains(foreignWords, name) && (found[4] == "" || !c.isModuleOrRunbook(name)):
			c.lacks(m.Spec().Name, name, a)
		case i >= 0 && value != "" && value != unknownPart && len(own[i].OneOf) > 0:
			var words []string // nested blocks may have an attribute of the same name
			for _, f := range own {
				if f.Name == name {
					words = append(words, f.OneOf...)
				}
			}
			assert.Contains(c.t, words, value, "%s: %s", a.place, a.text)
		}
	}
}

// commonAttributes are those of every task, of rolling blocks, of hosts and of schedules.
var commonAttributes = strings.Fields("hosts max_unavailable window become votes arguments")

// foreignWords belong to other programs.
var foreignWords = strings.Fields(`quorum_votes quorum_status config_version lrm_status min_size key public_addr next_entry
	require_osd_release max_mds allow_standby_replay is_mountpoint pg_autoscale_mode auth_allow_insecure_global_id_reclaim`)

func (c adviceCheck) isModuleOrRunbook(word string) bool {
	_, ok := c.fields[word]
	return ok || slices.Contains(stock.Names(), word)
}

func fieldsOf(body *schema.Body) []*schema.Field {
	var all []*schema.Field
	for _, f := range slices.Concat(body.Fields(), body.Blocks()) {
		if all = append(all, f); f.Body != nil {
			all = append(all, fieldsOf(f.Body)...)
		}
	}
	return all
}

// placeholder matches a complaint about a value that only a run knows.
var placeholder = regexp.MustCompile(`"(X|ID)"`)

var onlyInACopy = regexp.MustCompile(`\(([\w, ]+) can be set only in your own copy`)

// arguments checks advice as a built-in runbook shows it, and gives each --arg to that runbook as a shell would.
func (c adviceCheck) arguments(runbook string, task *engine.Task, a adviceText) {
	if task.AdviseFix == nil { // a task of the site
		return
	}
	refusal := module.WithFix(&module.Refusal{}, advicekit.Parse(a.text))
	shown := task.AdviseFix(refusal)
	if shown != a.text && !a.isValue {
		file, _, _ := strings.Cut(a.place, ":")
		assert.Contains(c.t, adviceForOtherTasks, file, "%s: name the argument of %s with package permit: %s", a.place, runbook, a.text)
	}
	if found := onlyInACopy.FindStringSubmatch(shown); found != nil {
		for name := range strings.SplitSeq(found[1], ", ") {
			c.lacks(runbook+"/"+task.Module.Spec().Name, name, a)
		}
	}
	choices := task.Choices(refusal)
	for _, found := range argMention.FindAllStringSubmatch(shown, -1) {
		name, _, _ := strings.Cut(strings.TrimPrefix(found[2], "--arg "), "=")
		offered := slices.ContainsFunc(choices, func(c module.Choice) bool { return strings.HasPrefix(c.Arguments, name+"=") })
		assert.True(c.t, offered || found[1] != "", "%s: the page has no choice for %s: %s", a.place, name, a.text)
		runbook, typed := cmp.Or(found[1], runbook), strings.ReplaceAll(found[2], "[X]", `["X"]`)
		if strings.HasPrefix(typed, "--arg min_free_") { // a number that only a run knows
			typed = strings.Replace(typed, "="+unknownPart, "=100", 1)
		}
		if strings.HasPrefix(typed, "--arg abandon=") {
			typed = strings.Replace(typed, `"X"`, "100", 1)
		}
		if c.loaded[runbook+typed] {
			continue
		}
		c.loaded[runbook+typed] = true
		if strings.HasSuffix(typed, "=VALUE") { // the name comes from the runbook itself
			continue
		}
		words, err := shell.Fields(typed, nil)
		require.NoError(c.t, err)
		require.Len(c.t, words, 2)
		_, problems := c.load(runbook, words[1])
		for _, p := range problems {
			if !placeholder.MatchString(p.Detail) {
				c.lacks(runbook+"/"+task.Module.Spec().Name, words[1], a)
			}
		}
	}
}

func (c adviceCheck) load(runbook string, arguments ...string) (*runbooks.Document, diag.List) {
	required := map[string][]string{
		"maintenance": {"node=X"}, "replace_node": {"node=X"}, "ceph_upgrade": {"to=squid"},
		"retire_node": {"node=X"}, "replace_osd": {"osd=1"},
	}
	o := runbooks.Options{Modules: module.NewRegistry(modules.All()...), Scripted: scripts.Scripted, Runbook: runbook, CommandLine: true}
	for _, text := range slices.Concat(required[runbook], arguments) {
		argument, err := runbooks.ParseAssignment(text)
		require.NoError(c.t, err)
		o.Arguments = append(o.Arguments, argument)
	}
	return runbooks.Load(c.t.Context(), []string{c.site}, o)
}

func tasksOf(steps []engine.Step) []*engine.Task {
	var all []*engine.Task
	for _, step := range steps {
		switch s := step.(type) {
		case *engine.Task:
			all = append(all, s)
		case *engine.Rolling:
			all = append(all, tasksOf(s.Steps)...)
		}
	}
	return all
}
