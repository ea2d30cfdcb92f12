package output

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestPromptClustersAreSortedAndSlowOnesFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Overview{Secrets: &secret.Redactor{}}
		o.Secrets.Add(secret.New("open  sesame"))
		failed := func(site string) report.Cluster { return report.Cluster{Site: site, Err: errors.New("open  sesame")} }
		var out strings.Builder
		require.NoError(t, o.Stream(&out, func(ready func(report.Cluster)) {
			ready(failed("zurich"))
			ready(failed("munich"))
			<-time.After(2 * overviewGather)
			ready(failed("aachen"))
		}))
		require.Regexp(t, `^.*munich.*\n.*zurich.*\n.*aachen.*\n$`, out.String())
		require.NotContains(t, out.String(), "sesame")
	})
}
