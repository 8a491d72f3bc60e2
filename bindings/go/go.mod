module kvstore.internal/kvstore

go 1.23
