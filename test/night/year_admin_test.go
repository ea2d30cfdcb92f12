package night_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

var (
	needlessAccept = regexp.MustCompile(`the accepted problem (\S+) is gone`)
	needlessPolicy = regexp.MustCompile(`To do: remove (\d+) from guests`)
	// The admin frees a guest only if it would stop the upgrade.
	refusesUpgrade = regexp.MustCompile(`would be refused|refused: `)
	heldBySnapshot = regexp.MustCompile(`vm-(\d+)-disk\S* has the snapshot (\w+)`)
	arbiterWithCD  = regexp.MustCompile(`(?s)QDevice goes down with vm (\d+).*let that guest migrate \([^\n]*ide2 contains`)
	expiredAccept  = regexp.MustCompile(`the acceptance of (\S+) expire[sd]`)
)

// letter is a notification that the admin has not acted on yet.
type letter struct {
	text      string
	sent, due time.Time
}

// collectMail returns the new notifications. The admin acts on each after one to six days, in their order.
func (y *year) collectMail() []string {
	y.mu.Lock()
	texts := y.inbox["pager"]
	clear(y.inbox)
	y.mu.Unlock()
	for _, text := range texts {
		y.count("notifications", text)
		y.unread = append(y.unread, letter{text, time.Now(), time.Now().AddDate(0, 0, 1+y.delays.IntN(6))})
	}
	return texts
}

// warnedOf are the problems that wait for the admin. Once its remedy is applied, a notification explains nothing.
func (y *year) warnedOf() (names []string) {
	for _, l := range y.unread {
		names = append(names, problemsIn(l.text)...)
	}
	return names
}

// answerMail acts on the notifications that are due, and reports whether that has changed anything.
func (y *year) answerMail() (acted bool) {
	for len(y.unread) > 0 && y.unread[0].due.Before(time.Now()) {
		text, sent := y.unread[0].text, y.unread[0].sent
		y.unread = y.unread[1:]
		stopped := y.stopClients(text)
		latest := text
		for fixes := 0; fixes < maxAdvice && y.fixCauses(latest, sent); fixes++ {
			acted = true
			latest, sent = y.planReboot(), time.Now()
			stopped = y.stopClients(latest) || stopped
		}
		if latest != text {
			text = withoutOffers(text) + "\n\n" + latest
		}
		if y.repair(text) || y.editSite(text) || stopped {
			acted = true
		}
	}
	return acted
}

// fixCauses runs the commands of a text, and removes the snapshots and CDs that it names. It reports whether there were any.
func (y *year) fixCauses(text string, advisedAt time.Time) bool {
	advice := admin.FirstAdvice(y.t, text)
	if !refusesUpgrade.MatchString(text) {
		return y.runOnNodes(advice, advisedAt)
	}
	add := func(id, line string) {
		if number, _ := strconv.Atoi(id); y.guests[number] != nil {
			command := admin.NodeCommand{Node: y.nodeOf(number), Line: fmt.Sprintf(line, y.guests[number].tool(), number)}
			advice.OnNodes = lists.AppendNew(advice.OnNodes, command)
		}
	}
	for _, match := range heldBySnapshot.FindAllStringSubmatch(text, -1) {
		add(match[1], "%s delsnapshot %d "+match[2]+" || true") // its owner may have been faster
	}
	for _, match := range arbiterWithCD.FindAllStringSubmatch(text, -1) {
		add(match[1], ejectCD)
	}
	return y.runOnNodes(advice, advisedAt)
}

// runOnNodes runs the commands of a fix, and reports whether there were any. It skips guests that were removed or replaced meanwhile.
func (y *year) runOnNodes(advice admin.Advice, advisedAt time.Time) bool {
	for _, command := range advice.OnNodes {
		words := strings.Fields(command.Line)
		id, err := strconv.Atoi(words[2])
		aboutGuest := err == nil
		sameGuest := y.guests[id] != nil && y.guests[id].created.Before(advisedAt)
		if sameGuest || !aboutGuest {
			y.shell(command.Node, command.Line)
			y.count("admin: commands on a node", command)
		}
	}
	return len(advice.OnNodes) > 0
}

// planReboot shows the problems that remain after a fix, even if no update is pending.
func (y *year) planReboot() string {
	_, plan := y.timer.run("plan", "rolling_upgrade", "--arg", "reboot=always")
	return plan
}

func withoutOffers(text string) string {
	for _, offer := range admin.SiteTexts(text) {
		text = strings.Replace(text, strings.TrimRight(offer, "\n"), "", 1)
	}
	return text
}

// stopClients follows the fix for a NAS that must go down with its node.
func (y *year) stopClients(text string) bool {
	if !strings.Contains(text, "shut the clients down") {
		return false
	}
	for _, r := range y.guests {
		if r.Running && r.onSharedStorage() {
			y.switchGuest(r)
			y.count("admin: clients of a NAS shut down", r.ID)
		}
	}
	return true
}

// repair ends the real fault if the notification describes it.
func (y *year) repair(text string) bool {
	if !showsFault(text, y.broken) {
		return false
	}
	require.NoError(y.t, y.lab.ClearFault(y.broken.ID))
	y.broken = nil
	y.count("admin: repairs")
	return true
}

// editSite copies a notification's remedy into the site, and follows its advice on old policies and acceptances.
func (y *year) editSite(text string) bool {
	before, err := os.ReadFile(y.timer.site)
	require.NoError(y.t, err)
	edited := before
	for _, match := range needlessPolicy.FindAllStringSubmatch(text, -1) {
		edited = regexp.MustCompile(`"?\b`+match[1]+`"? *= *"\w+",?`).ReplaceAll(edited, nil)
	}
	file := y.parse(string(edited))
	site := file.Body()
	for _, match := range needlessAccept.FindAllStringSubmatch(text, -1) {
		site.RemoveBlock(site.FirstMatchingBlock("accept", match[1:]))
	}
	for _, match := range expiredAccept.FindAllStringSubmatch(text, -1) {
		if block := site.FirstMatchingBlock("accept", match[1:]); block != nil {
			block.Body().SetAttributeValue("until", cty.StringVal(time.Now().AddDate(0, 3, 0).Format(time.DateOnly)))
		}
	}
	for _, offer := range admin.SiteTexts(text) {
		remedy := y.parse(offer).Body()
		for _, block := range remedy.Blocks() {
			site.RemoveBlock(site.FirstMatchingBlock(block.Type(), block.Labels()))
			site.AppendBlock(block)
		}
		defaults := lists.First(site.Blocks(), func(b *hclwrite.Block) bool { return b.Type() == "defaults" })
		for name, value := range remedy.Attributes() {
			defaults.Body().SetAttributeRaw(name, value.Expr().BuildTokens(nil))
		}
	}
	if slices.Equal(file.Bytes(), hclwrite.Format(before)) {
		return false
	}
	require.NoError(y.t, os.WriteFile(y.timer.site, file.Bytes(), 0o600))
	y.count("admin: edits of the site")
	return true
}

func (y *year) parse(text string) *hclwrite.File {
	file, problems := hclwrite.ParseConfig([]byte(text), "site.hcl", hcl.InitialPos)
	require.Empty(y.t, problems, text)
	return file
}
