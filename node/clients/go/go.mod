module taskstore.dev/go

go 1.27
