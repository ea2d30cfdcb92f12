package controller

import (
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/storedkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

const storedFinding = `{"subject":"service cron","host":"pve1","state":"stopped","text":"cron does not run",
	"fix":"start it","severity":"critical","cluster":"lab","task":"site/cron","item":"a"}`

// As 60c9fba9 stores it.
func TestStoredPlan(t *testing.T) {
	const plan = `"format":1,"created":"2026-11-22T01:02:03Z","runbook":"site","source":"s","tasks":[],
		"blocks":[{"name":"nodes","order":["pve1","pve2"],"showing":{"title":"Rolling","data":{"trials":[
		{"first":"pve1","second":"pve2","guests":["vm 100"],"soak_seconds":60,"wait_seconds":10}]}}}],
		"findings":[` + storedFinding + `],
		"undeclared_access":[{"object":"account/ben","hosts":["pve1"],"text":"account ben exists","grave":true}],
		"partial":{"only":["site/cron"],"added":["site/conf"],"left_out":2,"owed":["site/reload"]},
		"resume":[{"action":"skip","reason":"finished","work":"site/conf","host":"pve1"}],
		"script":true,"incomplete":[{"file":"site.lua","line":7,"why":"it reads what it has changed"}]`
	dir := storedkit.Folder(t, storedkit.Files{"site.plan": `{"type":"pxrun plan","paths":["site.hcl"],
		"only":["site/cron"],"inputs":{},"plan":{` + plan + `,"digest":"0a1b"}}`})
	saved, isPlan, err := OpenPlan(filepath.Join(dir, "site.plan"))
	require.NoError(t, err)
	require.True(t, isPlan)
	require.Equal(t, []string{"site/cron"}, saved.Request(Request{}).Only)
	storedkit.Kept(t, "{"+plan+"}", saved.Redacted())
}

// As 42e63911 stores them.
func TestStoredFindings(t *testing.T) {
	const text = `{"site":{"time":"2026-11-22T01:02:03Z","findings":[` + storedFinding + `]}}`
	dir := storedkit.Folder(t, storedkit.Files{"cache/findings-011b155b9d1a794a.json": text})
	var c Controller
	c.StateDir = func() (string, error) { return dir, nil }
	site := &inventory.Site{Hosts: []inventory.Host{{Name: "pve1", Address: "192.0.2.11"}}}
	looks, _ := c.loadFindingsCache(site, &inventory.Cluster{Name: "lab", Nodes: []string{"pve1"}}, false)
	storedkit.Kept(t, text, looks)
}
