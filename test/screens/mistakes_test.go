package screens_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

const siteWithVariables = threeNodes + `
variable "greeting" { default = "hello" }
variable "pin" {
  default   = "none-yet"
  sensitive = true
}
runbook "site" {
  cluster = cluster.prod
  task "command" "greet" { run = "echo ${var.greeting}" }
}
`

// transcript runs each line of a text, and joins the screens.
func (s *site) transcript(status int, commands string) screen {
	var text strings.Builder
	for line := range strings.SplitSeq(strings.TrimSpace(commands), "\n") {
		text.WriteString("$ pxrun " + line + "\n" + s.run(status, line).text + "\n")
	}
	return screen{s, text.String()}
}

func TestMistakesOnTheCommandLine(t *testing.T) {
	onLab(t, siteWithVariables, func(s *site) {
		s.transcript(engine.ExitInvalid, `
run rolling_upgrade
plan rolling_upgrade pve1
plan rolling_upgrade --var soak=0s
apply --check --diff
upgrade --limit pve1 --auto-approve
apply -b -u admin
apply site.yml
apply --start-at-task greet
plan -input=false -lock=false
state list
destroy -auto-approve
force-unlock 12
all -m apt -a name=vim
release pve1 --dry-run
`).expectLong("mistakes")
		require.Zero(s.t, s.controller.Connections())
	})
}

// corrections maps a typed line to the suggested line. Where a suggestion could do more than was meant, there is none.
var corrections = map[string]string{
	"run rolling_upgrade --check -- soak=0s":      "plan rolling_upgrade --arg soak=0s",
	"apply -CD -l pve1 -y --lab":                  "plan --limit pve1 --lab",
	"apply --dry-run --auto-approve --detach":     "plan",
	"apply site.plan --check":                     "show site.plan",
	"apply -out=new.plan":                         "plan --out new.plan",
	"apply -refresh-only -auto-approve":           "drift",
	"apply site --syntax-check --lab":             "validate",
	"apply --list-hosts":                          "inventory list",
	"apply --list-tasks -y":                       "plan",
	"apply -e greeting=hi -f5 -t web":             "apply --var greeting=hi --parallelism 5 --tags web",
	"apply -e pin=4711":                           "apply --var pin=...",
	"apply --arg greeting=hi":                     "apply --var greeting=hi",
	"apply --yes=false":                           "apply --auto-approve=false",
	"apply -target=greet -target pve2":            "apply --only greet --limit pve2",
	"apply rolling_upgrade pve1 pve2 soak=0s":     "apply rolling_upgrade --arg soak=0s --limit pve1,pve2",
	"apply pve1 --auto-approve":                   "apply --limit pve1",
	"apply maintenance pve1":                      "apply maintenance --arg node=pve1",
	"maintenance pve1 --check":                    "plan maintenance --arg node=pve1",
	"schedule run nightly --dry-run":              "schedule plan nightly",
	"upgrade pve1 --lab --auto-approve":           "apply rolling_upgrade --lab --limit pve1",
	"upgrade --check":                             "plan rolling_upgrade",
	"aply --limit pve1 --lab":                     "apply --limit pve1 --lab",
	"lab apply site":                              "apply site --lab",
	"-chdir=../site plan":                         "plan -i ../site",
	"init -upgrade":                               "fetch",
	"fmt -recursive -check":                       "fmt --check",
	"status pve1":                                 "status --cluster prod",
	"rehearse --var soak=0s":                      "rehearse --arg soak=0s",
	"inventory --graph":                           "inventory graph",
	"doc file":                                    "modules show file",
	"ping":                                        "exec all -- true",
	"all -m ping":                                 "exec all -- true",
	"all -a uptime -l pve1":                       "exec pve1 -- uptime",
	"exec pve1 uname -a --lab":                    "exec pve1 --lab -- uname -a",
	"exec all reboot --check":                     "",
	"exec all reboot -l pve1":                     "",
	"exec all reboot pve1 -i .":                   "",
	"exec all reboot --except pve1":               "",
	"exec all reboot --list-hosts":                "",
	"apply -y -t --check":                         "",
	"all -a reboot --check":                       "",
	"prod -a reboot -l pve1":                      "",
	"all -a true;reboot":                          "",
	"apply site pve1 --limit pve2":                "",
	"apply site pve9 -y":                          "",
	"apply -y -l":                                 "",
	"apply -y --step":                             "",
	"apply -destroy":                              "",
	"apply --no-auto-approve":                     "",
	"apply site.plan -l pve1":                     "",
	"upgrade --except pve1":                       "",
	"resume --check":                              "",
	"maintenance pve1 -l pve2":                    "",
	"run rolling_upgrade --auto-approve -- --lab": "",
}

func TestSuggestedCommands(t *testing.T) {
	suggested := regexp.MustCompile(`(?:Use|Did you mean): pxrun (.*)`)
	onLab(t, siteWithVariables, func(s *site) {
		s.run(engine.ExitDone, "plan -out=site.plan -var greeting=hi -no-color")
		require.FileExists(s.t, "site.plan")
		got := map[string]string{}
		for typed := range corrections {
			got[typed] = ""
			if match := suggested.FindStringSubmatch(s.run(engine.ExitInvalid, typed).text); match != nil {
				got[typed] = match[1]
			}
		}
		require.Equal(s.t, corrections, got)
	})
}

func TestOfferedRunbooksKeepTheSelection(t *testing.T) {
	onLab(t, threeNodes+twoRunbooks, func(s *site) {
		s.run(engine.ExitInvalid, "apply --tags a --skip-tags b").expect("several-runbooks")
	})
}

func TestCompletionOfValues(t *testing.T) {
	onLab(t, siteWithVariables, func(s *site) {
		s.transcript(engine.ExitDone, `
__completeNoDesc rehearse rolling_u
__completeNoDesc rehearse --arg soa
__completeNoDesc rehearse --fault power-off:
__completeNoDesc apply rolling_upgrade --arg drain=
__completeNoDesc apply recover --arg old_is_off=
__completeNoDesc plan maintenance --arg node=
__completeNoDesc status --accept backup
__completeNoDesc schedule run nightly --accept units:
`).expectLong("completion")
	})
}

func TestMistakesInFiles(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		s.write("schedule.hcl", "schedule \"nightly\" {\n runbook = runbook.health_check\n cron = \"0 2 * * *\"\n timezone = \"UTC\"\n}\n")
		s.run(engine.ExitDone, "schedule list -i site.hcl").expect("schedule-not-read")

		s.write("accept.hcl", "accept \"backups:102\" {\n reason = null\n until = 2027-02-01\n}\n")
		s.run(engine.ExitInvalid, "validate").expectLong("accept-mistakes")
		s.write("accept.hcl", `accept "backups:102" { reason = "a test VM" }`)
		require.Regexp(s.t, `backups:102; did you mean\s+backups:vm102`, s.run(engine.ExitDone, "status -v --no-readiness").text)

		osds := "{\n osds = [\n{ device = \"/dev/sdb\" },\n{ device = \"/dev/sdc\" },\n{ device = \"/dev/sdd\" },\n]\n$1\n}"
		s.write("site.hcl", regexp.MustCompile(`\{ (address.*) \}`).ReplaceAllString(threeNodes, osds))
		s.run(engine.ExitDone, "validate site.hcl").expect("merged-warnings")
		require.Equal(s.t, 9, strings.Count(s.run(engine.ExitDone, "validate site.hcl -v").text, "site.hcl:"))
	})
}
