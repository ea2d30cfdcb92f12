// Package failures tests the predictions of `pxrun status --failures`. It draws clusters, causes each single failure in the lab,
// and compares what still works with the prediction. It knows the failure model only by the JSON output.
package failures
