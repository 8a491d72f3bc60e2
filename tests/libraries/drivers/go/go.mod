module driver

go 1.27.0

require kvstore.internal/kvstore v0.0.0

replace kvstore.internal/kvstore => ../../../../bindings/go
