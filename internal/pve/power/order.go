package power

import (
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ScheduleDir is the folder of a node's orders. Removing it withdraws them.
const ScheduleDir = "/run/pxrun-power"

// DeadlineFile exists on a node that powers off under a deadline. Other runs give way to it.
const DeadlineFile = ScheduleDir + "/deadline"

// PoweringOffFile exists on a node whose order has begun to power it off.
const PoweringOffFile = ScheduleDir + "/going"

//go:embed order.sh
var functions string

// Stages groups guests by their startup order, in the order in which they start.
func Stages(guests []guest.Guest) (stages [][]guest.Guest) {
	for _, g := range slices.SortedFunc(slices.Values(guests), guest.StartOrder) {
		if n := len(stages); n == 0 || stages[n-1][0].Startup.Compare(g.Startup) != 0 {
			stages = append(stages, nil)
		}
		stages[len(stages)-1] = append(stages[len(stages)-1], g)
	}
	return stages
}

// Stop is the course of one stop.
type Stop struct {
	// ID is that of its entries in the record.
	ID int64
	// Stages go down one after the other. A guest that is in none, and not in Last, goes with the first.
	Stages [][]guest.Guest
	// Last are the guests that run until the run has ended.
	Last []guest.Guest
	// LastServers are those of Last that the others of Last depend on.
	LastServers []guest.Guest
	// Waves are the nodes, in the order in which they power off.
	Waves [][]string
	// HA says that the HA services are to be stopped.
	HA bool
	// Within is the time from the stop's beginning until the nodes must be off; 0 is no limit.
	Within time.Duration
}

// What follows the last stage. Under a deadline these shrink to half of the time at most.
const (
	runEnds    = 20 * time.Second // for the journal, the lease and the messages
	lastGuests = time.Minute
	waveGap    = 15 * time.Second
	powerOff   = 45 * time.Second
	lastResort = 5 * time.Second // before the deadline, a node that hangs in its shutdown is forced off
)

// WithoutQuorum is how long guests have on a node that loses quorum before HA has stopped. Its watchdog allows a minute.
const WithoutQuorum = 40 * time.Second

// tail is the time that follows the last stage: until a wave begins, and in all.
func (s Stop) tail(wave int) (until, all time.Duration) {
	until = runEnds
	if len(s.Last) > 0 {
		until += lastGuests
	}
	if len(s.LastServers) > 0 {
		until += lastGuests
	}
	return until + time.Duration(wave)*waveGap, until + time.Duration(len(s.Waves)-1)*waveGap + powerOff
}

func (s Stop) shrunk(d time.Duration) time.Duration {
	if _, all := s.tail(0); s.Within > 0 && all > s.Within/2 {
		return time.Duration(float64(d) * float64(s.Within/2) / float64(all))
	}
	return d
}

// Delay is how long after the last stage a wave powers off.
func (s Stop) Delay(wave int) time.Duration {
	until, _ := s.tail(wave)
	return s.shrunk(until).Truncate(time.Second)
}

// End is when a stage's time is over, under a deadline. Stages have equal shares, and inherit what earlier ones leave.
func (s Stop) End(stage int) time.Duration {
	_, all := s.tail(0)
	return ((s.Within - s.shrunk(all)) * time.Duration(stage+1) / time.Duration(len(s.Stages))).Truncate(time.Second)
}

// Kept are the guests that may still run when a stage is down.
func (s Stop) Kept(stage int) []string {
	return lists.Map(slices.Concat(slices.Concat(s.Stages[stage+1:]...), s.Last), guest.Guest.SID)
}

func seconds(d time.Duration) int { return int(d / time.Second) }

func (s Stop) dir() string { return ScheduleDir + "/" + strconv.FormatInt(s.ID, 10) }

func (s Stop) script(lines ...string) string {
	return fmt.Sprintf("stop=%d record=%s dir=%s going=%s ordered=\n%s%s%s\n",
		s.ID, File, s.dir(), PoweringOffFile, guest.RunningFunc, functions, strings.Join(lines, "\n"))
}

func (s Stop) down(stage int, by time.Duration, hard bool) string {
	how := "soft"
	if hard {
		how = "hard"
	}
	return fmt.Sprintf("down %d %s %s", seconds(by), how, s.keep(stage))
}

func (s Stop) keep(stage int) string { return shellescape.Quote(strings.Join(s.Kept(stage), " ")) }

// StopHA stops a node's HA services, and waits for that.
func (s Stop) StopHA() transport.Command {
	return transport.Command{Script: s.script("stop_ha"), Mutates: true, Timeout: 5 * time.Minute}
}

// Down shuts down a node's guests of a stage, and waits for that.
func (s Stop) Down(stage int, within time.Duration, hard bool) transport.Command {
	return transport.Command{Script: s.script(s.down(stage, within, hard)), Mutates: true, Timeout: within + time.Minute}
}

// launch starts the order on its standard input, once. Without default dependencies it outlasts the other units.
// Two stops may share an ID, and neither may rewrite a file that a shell is reading.
const launch = `unit=pxrun-power-${1##*/}
mkdir -p "$1" && order=$(mktemp "$1/order.XXXXXX") && cat >"$order" || exit 1
systemd-run --quiet --collect --unit="$unit" -p DefaultDependencies=no /bin/sh "$order" || systemctl is-active --quiet "$unit"`

// ScheduleCommand has a node go on by itself until it is off. Without a deadline, it begins after the last stage. With one it has all
// stages, and begins each on its Signal or when the one before has had its time, of which spent is over.
func (s Stop) ScheduleCommand(node string, spent time.Duration) transport.Command {
	lines := []string{"ordered=1"}
	if s.Within > 0 {
		lines = append(lines, "touch "+DeadlineFile, `for g in $(running_guests); do note ran "$g"; done`, "timeout 5 sync "+File, "timeout -k 2 20 vzdump -stop &",
			fmt.Sprintf("outrun_watchdog %d &", seconds(WithoutQuorum)))
		if s.HA {
			lines = append(lines, "stop_ha &", "nap; nap")
		}
		for i := range s.Stages {
			// A slow guest loses its place in the order, but is cut off only when the time of all guests is over.
			down := s.down(i, s.End(i)-spent, i == len(s.Stages)-1)
			lines = append(lines, down, fmt.Sprintf("await after-%d %d", i, seconds(s.End(i)-spent)))
		}
	}
	// An order that arrives late must not take more time for that.
	from := "clock; from=$now"
	if s.Within > 0 {
		from += fmt.Sprintf("; [ $from -le %[1]d ] || from=%[1]d", seconds(s.End(len(s.Stages)-1)-spent))
	}
	wave := slices.IndexFunc(s.Waves, func(nodes []string) bool { return slices.Contains(nodes, node) })
	lines = append(lines, from,
		fmt.Sprintf("keep_down $((from + %d)) %s", seconds(s.shrunk(runEnds)), s.keep(len(s.Stages)-1)))
	if len(s.LastServers) > 0 {
		servers := shellescape.Quote(strings.Join(lists.Map(s.LastServers, guest.Guest.SID), " "))
		lines = append(lines, fmt.Sprintf("down $((from + %d)) soft %s", seconds(s.shrunk(runEnds+lastGuests)), servers))
	}
	lines = append(lines,
		fmt.Sprintf("down $((from + %d)) hard ''", seconds(s.Delay(0))),
		fmt.Sprintf("await never $((from + %d))", seconds(s.Delay(wave))),
		fmt.Sprintf("await_dpkg %d", seconds(s.Within-s.shrunk(powerOff)-spent)), // not without a deadline
		"touch "+PoweringOffFile, "systemctl poweroff")
	if s.Within > 0 {
		lines = append(lines, fmt.Sprintf("await never %d", seconds(s.Within-lastResort-spent)), "systemctl poweroff --force")
	}
	return transport.Command{Script: launch, Argv: []string{s.dir()}, Stdin: []byte(s.script(lines...)), Mutates: true, Timeout: time.Minute}
}

// Signal tells a node that a stage is down on all nodes, and so are the earlier ones: its order may have come late.
func (s Stop) Signal(stage int) transport.Command {
	touch := []string{"touch"}
	for i := range stage + 1 {
		touch = append(touch, fmt.Sprintf("%s/after-%d", s.dir(), i))
	}
	return transport.Command{Argv: touch, Mutates: true, Timeout: time.Minute}
}

// Append adds a record to a node's file.
func Append(r Record) transport.Command {
	return transport.Command{
		Script: `mkdir -p "${1%/*}" && cat >>"$1" && sync "$1" "${1%/*}"`, Argv: []string{File}, Stdin: []byte(r.String()),
		Mutates: true, Timeout: time.Minute,
	}
}
