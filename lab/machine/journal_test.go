package machine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestJournalOfARebootACrashAndAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWorld(t, "a").machines[0]
		m.Reboot()
		require.NoError(t, m.Sleep(t.Context(), time.Minute))
		m.FailUnit("cron")
		m.PowerOff()
		m.PowerOn()
		require.NoError(t, m.Sleep(t.Context(), time.Minute))

		const started, stopped = "Journal started\n", "Journal stopped\n"
		const failed = "cron.service: Failed with result 'signal'.\n"
		for _, c := range []struct {
			args, want string
			code       int
		}{
			{"-t systemd-journald", started + stopped + started + started, 0},
			{"-t systemd-journald -b", started, 0},
			{"-t systemd-journald -b -2 -r", stopped + started, 0},
			{"-t systemd-journald --since @946684830", started, 0},
			{"-g 'journal st' -n 3", started + started + stopped, 0},
			{"-g 'Journal St'", "", 1},
			{"-n 0", "", 0},
			{"-u ssh -u cron -p warning", "cron.service: Main process exited, code=killed, status=11/SEGV\n" + failed, 0},
			{"SHUTDOWN=reboot + _PID=1 UNIT_RESULT=signal UNIT_RESULT=timeout", "System is rebooting.\n" + failed, 0},
			{"_SYSTEMD_UNIT=cron.service", "", 0},
			{"_PID=1 +", "\"+\" can only be used between terms\n", 1},
			{"-k | wc -l", "1\n", 0},
			{"_TRANSPORT=kernel | wc -l", "3\n", 0},
		} {
			out, code := sh(t, m, "journalctl -o cat "+c.args)
			assert.Equal(t, c.want, out, c.args)
			assert.Equal(t, c.code, code, c.args)
		}
		out, _ := sh(t, m, "journalctl -o json --output-fields=UNIT,ABSENT UNIT_RESULT=signal")
		assert.Regexp(t, `^{"UNIT":"cron.service","_BOOT_ID":"\w{32}",.*"__REALTIME_TIMESTAMP":"946684860000000"}\n$`, out)
	})
}
