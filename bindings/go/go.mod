module kvstore.internal/kvstore

go 1.27.0
