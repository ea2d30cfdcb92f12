package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestMetricServersAreACollection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, func(*lab.Spec) {})
		const (
			all    = " /cluster/metrics/server"
			graph  = all + "/graph --server 127.0.0.1 --port 2003"
			influx = all + "/influx --server 127.0.0.1 --port 8086"
		)
		for _, step := range []struct {
			line, want string
			ok         bool
		}{
			{"pvesh get" + all, "[]", true},
			{"pvesh create" + graph + " --type graphite --path -pve && pvesh get" + all + "/graph",
				`{"path":"-pve","port":2003,"server":"127.0.0.1","type":"graphite"}`, true},
			{"pvesh create" + graph + " --type graphite", "Metric server 'graph' already exists", false},
			{"pvesh set" + graph + " --proto tcp", "couldn't create carbon socket [127.0.0.1]:2003", false},
			{"pvesh set" + graph + " --bucket b", "unexpected property 'bucket'", false},
			{"pvesh set" + graph + " --digest 00", "detected modified configuration", false},
			{"pvesh set" + graph + " --delete server", "unable to delete required option 'server'", false},
			{"pvesh set" + all + "/graph --path other", "port: property is missing", false},
			{"pvesh set" + graph + " --delete path --disable 1 --digest $(sha1sum </etc/pve/status.cfg | cut -c1-40) && cat /etc/pve/status.cfg",
				"graphite: graph\n\tdisable\n\tport 2003\n\tserver 127.0.0.1\n\n", true},
			{"pvesh create" + influx + " --type influxdb --token s3 && ! grep s3 /etc/pve/status.cfg && pvesh get" + all,
				`[{"disable":1,"id":"graph","port":2003,"server":"127.0.0.1","type":"graphite"},{"disable":0,"id":"influx",`, true},
			{"pvesh set" + influx + " --bucket b && cat /etc/pve/priv/metricserver/influx.pw", "s3", true},
			{"pvesh delete" + all + "/influx && cat /etc/pve/priv/metricserver/influx.pw", "No such file", false},
			{"pvesh delete" + all + "/influx", "cannot lookup undefined type!\n", false},
			{"mkdir /etc/pve/priv/lock/file-status_cfg && pvesh delete" + all + "/graph", "got lock request timeout", false},
		} {
			got := onNode(t, l, "pve1", step.line)
			require.Contains(t, got.out+got.err, step.want, step.line)
			require.Equal(t, step.ok, got.code == 0, step.line)
		}
	})
}
