package api

import (
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

type siteList struct {
	Sites []fleet.Site `json:"sites"`
}

type clusterList struct {
	Clusters []fleet.Cluster `json:"clusters"`
}

func (h handlers) siteOperations() []operation {
	return []operation{
		typed(get("/sites", "listSites", "All sites with their runbooks, including sites that fail to load."),
			func(*http.Request, none) (siteList, error) { return siteList{h.Fleet.Sites()}, nil }),
		typed(get("/sites/{site}", "getSite", "One site."),
			func(r *http.Request, _ none) (fleet.Site, error) { return h.Fleet.Site(r.PathValue("site")) }),
		typed(get("/clusters", "listClusters", "The last known state of each cluster: quorum, health and pending maintenance."),
			func(*http.Request, none) (clusterList, error) { return clusterList{h.Fleet.Clusters()}, nil }),
		typed(get("/sites/{site}/clusters/{cluster}", "getCluster", "The last known state of one cluster, with its guests."),
			func(r *http.Request, _ none) (fleet.Cluster, error) {
				return h.Fleet.Cluster(r.PathValue("site"), r.PathValue("cluster"))
			}),
		typed(post("/sites/{site}/compare", "compareSite", "site.compare", "Start a drift check. The result appears in each cluster's field 'comparison'.").async(),
			func(r *http.Request, _ none) (fleet.Site, error) {
				if err := h.Fleet.Compare(caller(r), r.PathValue("site")); err != nil {
					return fleet.Site{}, err
				}
				return h.Fleet.Site(r.PathValue("site"))
			}),
	}
}
