// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import javax.sql.DataSource;

/** The starter adds this interface to each pool whose connections take part in txcoord's transactions. */
public interface EnlistedPool extends DataSource {}
