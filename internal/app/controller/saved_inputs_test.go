package controller

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/stretchr/testify/require"
)

func TestStoredReview(t *testing.T) {
	const review = `{"flags":"Planned with: --lab","summary":"Plan: 1 to run.","warnings":["w"],"not_run":["a gate"]}`
	var saved SavedPlan
	require.NoError(t, json.Unmarshal([]byte(`{"paths":["."],"review":`+review+`}`), &saved))
	storedkit.Kept(t, review, saved.Review)
	require.ErrorContains(t, saved.Locate("site.plan", Request{}), "--no-site-code")
}

func TestOldPlanFollowsTheGivenSite(t *testing.T) {
	dir := storedkit.Folder(t, storedkit.Files{"a/site.hcl": "", "b/site.hcl": ""})
	for _, given := range []string{"/b", "/b/site.hcl"} {
		saved := SavedPlan{Paths: []string{dir + "/a/site.hcl"}, VarFiles: []string{dir + "/a/vars", "/etc/vars"}}
		require.NoError(t, saved.Locate("site.plan", Request{Files: []string{dir + given}}))
		require.Equal(t, []string{dir + "/b/site.hcl"}, saved.Paths)
		require.Equal(t, []string{dir + "/b/vars", "/etc/vars"}, saved.VarFiles)
	}
}
