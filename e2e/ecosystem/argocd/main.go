// The two parts of Argo CD that sync. Its own main also links the API server, which doubles the build time.
package main

import (
	"log"

	controller "github.com/argoproj/argo-cd/v3/cmd/argocd-application-controller/commands"
	repository "github.com/argoproj/argo-cd/v3/cmd/argocd-repo-server/commands"
	"github.com/spf13/cobra"
)

func main() {
	root := &cobra.Command{Use: "argocd"}
	root.AddCommand(controller.NewCommand(), repository.NewCommand())
	if err := root.Execute(); err != nil {
		log.Fatal(err)
	}
}
