kvs_library(kvstore_plugin
  SOURCES status.cpp contract.cpp log_store.cpp state_store.cpp transport.cpp api.cpp
          checked_log.cpp checked_state.cpp checked_view.cpp checked_transport.cpp checked_events.cpp checked_api.cpp checked_engine.cpp
          sealed_log.cpp sealed_state.cpp
  LINK kvstore_abi kvstore_base kvstore_seal)
