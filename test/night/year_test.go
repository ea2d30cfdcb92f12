package night_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	yearsFlag = flag.Int("years", 0, "how many years are played, each with the next seed; 0 is one short year")
	weeksFlag = flag.Int("weeks", 0, "how many weeks a year has; 0 is 52, or fewer in a short year")
	diaryFlag = flag.Bool("diary", false, "print the events and notifications of a year that passes, too")
)

// weeklyUpgrade is all that the admin adds to the site of pxrun init.
const weeklyUpgrade = `
secret "pager" { env = "PAGER_URL" }
notify "pager" { url = secret.pager }
schedule "weekly" {
  runbook  = runbook.rolling_upgrade
  cron     = "0 2 * * SUN"
  timezone = "` + zone + `"
  window   = "4h"
}
`

// year is a drawn cluster that upgrades itself every Sunday.
type year struct {
	*night
	lab       *lab.Lab
	timer     *controller
	processes sync.WaitGroup // that a tick has started
	// The admin's delays are drawn apart, so that a further notification does not change the rest of a year.
	// So are the acts of owners during a night.
	random, delays, owners *rand.Rand

	workers        []string // the nodes that are always on
	sleeper        string   // "" if there is none
	asleep, shared bool
	guests         map[int]*resident
	created        int
	versions       map[string]string // the newest of each package
	kernel         string
	broken         *lab.Fault
	unread         []letter
	atTerminal     bool // the admin runs a command, and approves its plan

	// auto says that the site has the policy auto, and that people follow their habits. A busy year has a kernel each week.
	auto, busy       bool
	refusedLastNight map[string]bool   // problems; people's acts clear it
	listed           map[int]*resident // the guests for which the site's policies shutdown were written

	boots         map[string]*atomic.Int32 // since the last check
	over          atomic.Bool
	counts, peaks map[string]int
	diary         strings.Builder
}

func newYear(seed uint64, counts, peaks map[string]int) *year {
	return &year{
		random: rand.New(rand.NewPCG(seed, 1)), delays: rand.New(rand.NewPCG(seed, 2)), owners: rand.New(rand.NewPCG(seed, 3)),
		counts: counts, peaks: peaks, guests: map[int]*resident{}, versions: map[string]string{}, boots: map[string]*atomic.Int32{},
	}
}

// With the policy auto, ordinary life stops no night. The short year is busy, so that each act meets a drain.
func TestScenarioYear(t *testing.T) {
	playYears(t, 6, func(y *year) {
		y.auto = true
		y.busy = *yearsFlag == 0
	})
}

// A site that starts without auto stops for many guests, but its admin hears of each before the night.
func TestScenarioYearWithoutAuto(t *testing.T) {
	playYears(t, 13, func(*year) {})
}

// playYears plays one year after the other, since pxrun init writes to the current folder.
func playYears(t *testing.T, shortWeeks int, shape func(*year)) {
	weeks := cmp.Or(*weeksFlag, 52)
	if *yearsFlag == 0 {
		weeks = cmp.Or(*weeksFlag, shortWeeks)
	}
	counts, peaks := map[string]int{}, map[string]int{}
	began := time.Now()
	for i := range max(*yearsFlag, 1) {
		if *forFlag > 0 && time.Since(began) > *forFlag {
			break
		}
		seed := *seedFlag + uint64(i)
		y := newYear(seed, counts, peaks)
		shape(y)
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, "2027-01-04 12:00", func(_ *testing.T, n *night) { y.play(n, weeks) })
		})
		if !passed {
			counts["years that failed"]++
			t.Logf("again: go test ./test/night -run '%s$' -seed %d -years %d -weeks %d", t.Name(), seed, min(*yearsFlag, 1), weeks)
		}
	}
	t.Logf("counts:\n%s\npeaks:\n%s", listCounts(counts), listCounts(peaks))
}

func listCounts(counts map[string]int) (text string) {
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf("%7d %s\n", counts[name], name)
	}
	return text
}

func (y *year) play(n *night, weeks int) {
	y.night = n
	defer y.closeDiary()
	y.count("years")
	y.prepare = y.drawCluster
	size := pickOne(y, 1, 1, 2, 2, 2, 3, 3, 3, 4, 5)
	if y.busy {
		size = min(size, 3)
	}
	y.cluster("pve", size)
	y.lab = y.labs[0]
	y.watchPower()
	y.initSite()
	y.setPolicy()
	if y.sleeper != "" {
		y.switchSleeper()
	}
	y.tick()
	for week := 1; week <= weeks && !y.t.Failed(); week++ {
		y.playWeek(week)
	}
}

func (y *year) closeDiary() {
	y.over.Store(true)
	if y.t.Failed() || *diaryFlag {
		y.t.Log(&y.diary)
	}
}

// playWeek ticks only after a change, and for the upgrade. A real timer's other ticks would find nothing new.
func (y *year) playWeek(week int) {
	y.log = testkit.Transcript{}
	y.lab.ResetWrites()
	y.idleUntil(week, -5, "12:00")
	answered := y.answerMail()
	if answered {
		y.tick()
	}
	y.idleUntil(week, -3, "12:00")
	lived := week > 1 && y.live()
	lived = y.followHabits() || lived
	if lived {
		y.tick()
	}
	y.idleUntil(week, -1, "18:00")
	changed := y.answerMail() || answered || lived
	if !y.busy { // too late for the admin
		changed = y.followHabits() || changed
	}
	if changed || y.sleeper != "" { // a repeated problem is notified once it has lasted, and an acceptance may have expired
		y.idleUntil(week, 0, "01:30")
		y.tick()
	}
	guests := y.inviteVisitors()
	y.idleUntil(week, 0, "02:00")
	y.publishUpdates(week)
	y.breakSomething()
	began, warned := time.Now(), y.warnedOf()
	homes := withoutVisitors(y.lab.Guests().Places())
	earlier := len(y.lab.Guests().Outages())
	before := y.observeEve()
	backup := y.startBackup(week)
	announced := admin.Plans(y.lab)
	y.beginVisit(guests)
	mail := y.runSchedule(week)
	guests.cancel()
	outlasted := y.finishBackup(backup, began, guests)
	outages := lists.Filter(y.lab.Guests().Outages()[earlier:], func(o guest.Outage) bool { return o.Guest < firstVisitor })
	y.checkDowntimes(announced(), backup.withoutDelays(outages))
	if y.auto {
		y.checkWays(before, outages)
	}
	y.judgeNight(playedNight{eve: before, began: began, warned: warned, mail: mail, outlasted: outlasted})
	if outlasted {
		y.resumeAfterBackup(mail)
	}
	y.endVisit(guests)
	assert.Equal(y.t, backup.withoutHeld(homes), backup.withoutHeld(y.lab.Guests().Places()), "guests that do not return pile up on other nodes")
	y.checkGrowth(week)
}

// runSchedule plays the upgrade that is due, and returns its notifications.
func (y *year) runSchedule(week int) (mail []string) {
	began := time.Now()
	mail = y.tick()
	if _, ended := y.outcomeSince(began); !ended { // the timer tries again until the window closes
		y.idleUntil(week, 0, "07:30")
		mail = append(mail, y.tick()...)
	}
	return mail
}

// initSite runs pxrun init without a terminal, and adds the schedule.
func (y *year) initSite() {
	home := y.t.TempDir()
	require.NoError(y.t, os.Mkdir(filepath.Join(home, ".ssh"), 0o700))
	require.NoError(y.t, os.WriteFile(filepath.Join(home, ".ssh", "id_ed25519"), y.lab.ClientKey(), 0o600))
	all := module.NewRegistry(modules.All()...)
	c := y.laptop("ann")
	c.adapt = func(s *cli.Streams) {
		s.Home = home
		s.Modules = all
		if y.atTerminal {
			s.In = strings.NewReader("yes\n")
			s.InTerminal = true
		}
		s.Spawn = func(args []string, log string) (func() error, error) {
			wait, err := c.spawn(args, log)
			wait = sync.OnceValue(wait)
			y.processes.Go(func() { _ = wait() })
			return wait, err
		}
	}
	y.timer = c
	require.NoError(y.t, os.Remove(c.site))
	y.t.Chdir(filepath.Dir(c.site))
	require.Zero(y.t, c.main([]string{"init", "root@" + subnet + "11", "--host-keys", "accept_new"}, c))
	site, err := os.ReadFile(c.site)
	require.NoError(y.t, err)
	fmt.Fprintf(&y.diary, "%s\n", y.parse(string(site)).Body().FirstMatchingBlock("defaults", []string{"rolling_upgrade"}).BuildTokens(nil).Bytes())
	require.NoError(y.t, os.WriteFile(c.site, append(site, weeklyUpgrade...), 0o600))
	y.t.Chdir(home) // printed commands must work outside the site's folder
}

// idleUntil skips to a day before a week's Sunday. The lab's daemons almost stand still meanwhile, so idle days cost nothing.
func (y *year) idleUntil(week, days int, clock string) {
	day := time.Date(2027, time.January, 3+7*week+days, 0, 0, 0, 0, time.UTC)
	at, err := time.Parse("15:04", clock)
	require.NoError(y.t, err)
	y.lab.SetSpeed(1e-4)
	// 02:00 occurs twice when summer time ends. Schedules use the first, which follows 01:59.
	y.skipTo(day.Format(time.DateOnly) + at.Add(-time.Minute).Format(" 15:04"))
	<-time.After(time.Minute)
	y.lab.SetSpeed(1)
	<-time.After(15 * time.Second) // every daemon reports again
}

// tick returns the notifications of one tick. Its exit status is not judged: the lab is.
func (y *year) tick() []string {
	y.noteListedGuests()
	y.timer.run("schedule", "tick")
	y.processes.Wait()
	y.timer.Cut("") // frees the buffers of the closed connections
	y.timer.Reconnect()
	return y.collectMail()
}

// shell runs a command on a node, without pxrun.
func (y *year) shell(node, script string) string {
	var out testkit.Transcript
	code := y.lab.Machine(node).Exec(y.t.Context(), machine.Proc{Argv: []string{"sh", "-c", script}, Dir: "/", Stdout: &out, Stderr: &out})
	require.Zero(y.t, code, "%s: %s: %s", node, script, &out)
	return out.String()
}

// count counts an event, and writes it into the diary.
func (y *year) count(event string, details ...any) {
	y.counts[event]++
	fmt.Fprint(&y.diary, time.Now().UTC().Format("Mon Jan 2 15:04 "), event, " ", fmt.Sprintln(details...))
}
