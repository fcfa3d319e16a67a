/*
 * operate_upgrade.h - answers `sluice cluster upgrade finish`.
 */
#ifndef SLUICE_DAEMON_ANSWER_OPERATE_UPGRADE_H
#define SLUICE_DAEMON_ANSWER_OPERATE_UPGRADE_H

#include "daemon/state/operate.h"

[[nodiscard]] int pipeline_finish_upgrade(struct pipeline *p, const struct admin_asker *asker,
                                          sluice_v1_ClusterDone *ret,
                                          char error[ADMIN_ERROR_BYTES]);

#endif
